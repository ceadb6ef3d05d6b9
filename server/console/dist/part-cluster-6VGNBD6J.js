import{a,b,c}from"./part-chunk-4JMFHKMH.js";import"./part-chunk-MZB6Y4AH.js";import"./part-chunk-6NZHCYDF.js";import"./part-chunk-ZJKDPUK4.js";export{c as Cluster,b as Moment,a as leaderless};
