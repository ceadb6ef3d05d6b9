import{a,b,c}from"./part-chunk-NYHLE2MW.js";import"./part-chunk-GXYDX2YI.js";import"./part-chunk-V2GJZ6YN.js";import"./part-chunk-BAK3SR5V.js";export{c as Cluster,b as Moment,a as leaderless};
