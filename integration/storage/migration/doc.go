// Package migration tests live migration between etcd and troupe, one member at a time under load, and the upgrade of
// a data directory written by troupe's single-member release. testdata/README.md describes that directory.
package migration
