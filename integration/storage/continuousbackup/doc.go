// Package continuousbackup tests continuous backup with real processes: what --backup-url wrote is restored, and
// compared with what the original cluster served. .ci/full runs a few restores on each store. The full form, which also
// measures what a disaster loses with default settings, is
//
//	just campaign archive seed=17
package continuousbackup
