// Package backup tests snapshots, the offline check of data directories and scheduled backups with real processes.
// The peak memory of saving and restoring a large database is measured with
//
//	go test -tags slow,compat,long ./integration/storage/backup -v -run Memory -backup.megabytes=2000
package backup
