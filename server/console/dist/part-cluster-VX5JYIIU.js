import{a,b,c}from"./part-chunk-7PIIB3NE.js";import"./part-chunk-B5QLPFUL.js";import"./part-chunk-NAWXHQNS.js";import"./part-chunk-AUZV45MR.js";export{c as Cluster,b as Moment,a as leaderless};
