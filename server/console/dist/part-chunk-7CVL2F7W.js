import{v as e}from"./part-chunk-UKJ2726C.js";var r=t=>e(`/query/instance/${t}`);export{r as a};
