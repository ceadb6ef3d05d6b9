import{a,b,c,d,e}from"./part-chunk-4NFISVPM.js";import"./part-chunk-IYLBT4YT.js";import"./part-chunk-EKSGQAZJ.js";export{b as cell,c as csvOf,d as download,e as save,a as separatorOf};
