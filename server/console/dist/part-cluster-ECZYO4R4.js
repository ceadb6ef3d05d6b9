import{a,b,c}from"./part-chunk-B4CMFXHO.js";import"./part-chunk-FO22JG2D.js";import"./part-chunk-BW5TPJFW.js";import"./part-chunk-WDEHBLYG.js";export{c as Cluster,b as Moment,a as leaderless};
