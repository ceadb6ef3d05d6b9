import{w as e}from"./part-chunk-UPTVZNLV.js";var r=t=>e(`/query/instance/${t}`);export{r as a};
