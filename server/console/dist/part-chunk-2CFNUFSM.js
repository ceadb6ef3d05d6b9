import{w as e}from"./part-chunk-V2GJZ6YN.js";var r=t=>e(`/query/instance/${t}`);export{r as a};
