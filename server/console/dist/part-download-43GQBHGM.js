import{a,b,c,d,e}from"./part-chunk-SY7ZNGJL.js";import"./part-chunk-355CNAQP.js";import"./part-chunk-MHBLAUVY.js";export{b as cell,c as csvOf,d as download,e as save,a as separatorOf};
