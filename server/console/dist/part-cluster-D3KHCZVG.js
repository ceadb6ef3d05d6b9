import{a,b,c}from"./part-chunk-HTAL6XBD.js";import"./part-chunk-ALFDJWWC.js";import"./part-chunk-G4TCPYC7.js";import"./part-chunk-ZJSF7MRY.js";export{c as Cluster,b as Moment,a as leaderless};
