import{a,b,c}from"./part-chunk-42JH2ECS.js";import"./part-chunk-CP3SLTUN.js";import"./part-chunk-NJ3GZRLR.js";import"./part-chunk-EI54GBTL.js";export{c as Cluster,b as Moment,a as leaderless};
