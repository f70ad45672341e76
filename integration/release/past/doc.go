// Package past tests the script that makes a cluster with a past, and that this tree runs such a cluster of the last
// release. README.md describes the script.
package past
