import{v as e}from"./part-chunk-HPSSQKBJ.js";var r=t=>e(`/query/instance/${t}`);export{r as a};
