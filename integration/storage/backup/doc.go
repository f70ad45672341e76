// Package backup tests snapshots, the offline check of data directories and scheduled backups with real processes.
package backup
