// Package migration tests live migration between etcd and troupe, one member at a time under load. The tests run etcd,
// so they need the build tag compat. Package upgrade tests the data of earlier troupe releases.
package migration
