import{a,b,c}from"./part-chunk-TTOXLGTB.js";import"./part-chunk-NGFBYX6Q.js";import"./part-chunk-DVJ47LD6.js";import"./part-chunk-ZJKDPUK4.js";export{c as Cluster,b as Moment,a as leaderless};
