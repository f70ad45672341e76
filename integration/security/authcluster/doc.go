// Package authcluster tests authentication in a cluster of troupe and etcd members, with simple tokens and with JWTs:
// tokens that cross members, lagging members, members that join by snapshot, and kills while roles change.
//
// The package has no code outside its tests, which need -tags slow,compat.
package authcluster
