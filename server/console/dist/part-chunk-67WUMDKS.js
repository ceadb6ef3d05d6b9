import{v as e}from"./part-chunk-GDNDVH6D.js";var r=t=>e(`/query/instance/${t}`);export{r as a};
