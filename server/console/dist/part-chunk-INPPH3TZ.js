import{w as e}from"./part-chunk-MYFSNEKS.js";var r=t=>e(`/query/instance/${t}`);export{r as a};
