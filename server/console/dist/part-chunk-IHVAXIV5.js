import{w as e}from"./part-chunk-JTS2IZ4W.js";var s=t=>e(`/query/instance/${t}`);export{s as a};
