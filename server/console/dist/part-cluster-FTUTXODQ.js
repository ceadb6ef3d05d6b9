import{a,b,c}from"./part-chunk-QLBTFPLU.js";import"./part-chunk-CL6ABEAB.js";import"./part-chunk-JTS2IZ4W.js";import"./part-chunk-LWRZBBK5.js";export{c as Cluster,b as Moment,a as leaderless};
