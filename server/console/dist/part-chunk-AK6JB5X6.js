import{w as e}from"./part-chunk-EYIQRQ6Y.js";var r=t=>e(`/query/instance/${t}`);export{r as a};
