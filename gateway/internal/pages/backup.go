package pages

import (
	"context"
	"encoding/json"
	"net/http"

	"troupe/proto/backuphealth"
)

// Backup is the continuous backup of a member.
type Backup interface {
	// Report returns the current state of the backup. It never blocks.
	Report() backuphealth.Report
	// TakeBase returns once a base backup that began after the call is complete. If ctx ends first, the base backup
	// continues.
	TakeBase(ctx context.Context) (backuphealth.Base, error)
}

// RegisterBackup adds the routes of the continuous backup. Serve mux through Restrict. backup is nil without
// --backup-url.
func (p *Pages) RegisterBackup(mux *http.ServeMux, backup Backup) {
	handle := func(method, path string, serve http.HandlerFunc) {
		mux.Handle(path, only(method, func(w http.ResponseWriter, r *http.Request) {
			if backup == nil {
				http.Error(w, "this member has no --backup-url", http.StatusConflict)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			serve(w, r)
		}))
	}
	handle(http.MethodGet, backuphealth.StatusPath, func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(backup.Report())
	})
	handle(http.MethodPost, backuphealth.BasePath, func(w http.ResponseWriter, r *http.Request) {
		login, _, _ := r.BasicAuth()
		p.cfg.Guard.RecordMaintenance(withCredentials(r.Context(), r), backuphealth.BasePath, login)
		base, err := backup.TakeBase(r.Context())
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		_ = json.NewEncoder(w).Encode(base)
	})
}
