import{v as e}from"./part-chunk-Q5QFXPAH.js";var r=t=>e(`/query/instance/${t}`);export{r as a};
