import{w as e}from"./part-chunk-BW5TPJFW.js";var s=t=>e(`/query/instance/${t}`);export{s as a};
