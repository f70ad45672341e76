// Package upgrade checks that this tree opens the data directories and backups that each release wrote, and serves the
// same data. testdata/README.md describes the fixtures and how to add one. The compat tier also upgrades a running
// cluster of the last release.
package upgrade
