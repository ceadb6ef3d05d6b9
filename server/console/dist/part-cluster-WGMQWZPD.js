import{a,b,c}from"./part-chunk-VCAPQGYT.js";import"./part-chunk-HXJ3I6VM.js";import"./part-chunk-GKKG4PTP.js";import"./part-chunk-36WHZQNH.js";export{c as Cluster,b as Moment,a as leaderless};
