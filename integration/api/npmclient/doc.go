// Package npmclient holds the tests that use troupe from other languages: a script for Node.js with the npm package
// etcd3, run against troupe and etcd, and applications on that and two Python clients, run through faults. It has no
// code outside its tests.
package npmclient
