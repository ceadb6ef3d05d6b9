import{a,b,c,d,e}from"./part-chunk-QQH5ZTOC.js";import"./part-chunk-GAFYJ6IW.js";import"./part-chunk-EKSGQAZJ.js";export{b as cell,c as csvOf,d as download,e as save,a as separatorOf};
