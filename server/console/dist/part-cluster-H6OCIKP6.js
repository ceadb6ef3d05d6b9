import{a,b,c}from"./part-chunk-IREEJOHN.js";import"./part-chunk-KHBZSUHE.js";import"./part-chunk-MYFSNEKS.js";import"./part-chunk-DT3JYHAK.js";export{c as Cluster,b as Moment,a as leaderless};
