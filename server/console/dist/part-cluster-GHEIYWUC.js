import{a,b,c}from"./part-chunk-XLYOXVSK.js";import"./part-chunk-G2JNQRUW.js";import"./part-chunk-IRJEU2L7.js";import"./part-chunk-ZJSF7MRY.js";export{c as Cluster,b as Moment,a as leaderless};
