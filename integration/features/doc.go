// Package features shows the main features on real clusters. These are the only process tests of the default tier, and
// they are one package so that they are linked once. The other folders test the details, with -tags slow.
package features
