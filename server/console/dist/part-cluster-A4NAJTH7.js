import{a,b,c}from"./part-chunk-KGT4DRBM.js";import"./part-chunk-RZMAPK6Y.js";import"./part-chunk-6U7LDUUL.js";import"./part-chunk-I53TQDUF.js";export{c as Cluster,b as Moment,a as leaderless};
