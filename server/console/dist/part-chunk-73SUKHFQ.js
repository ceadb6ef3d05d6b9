import{w as e}from"./part-chunk-Z6Z3UISL.js";var r=t=>e(`/query/instance/${t}`);export{r as a};
