import{a,b,c}from"./part-chunk-7TA3G5VE.js";import"./part-chunk-6ZV7TDDU.js";import"./part-chunk-FR43HEYV.js";import"./part-chunk-3Y7YH465.js";export{c as Cluster,b as Moment,a as leaderless};
