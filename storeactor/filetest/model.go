// Package filetest is a database in memory, for simulations of crashes.
package filetest

import (
	"troupe/storeactor"
	"troupe/storeactor/internal/dbread"
	"troupe/storeactor/internal/modelfile"
)

// Types of package internal/modelfile, which documents their fields and methods.
type (
	// ModelStep names a moment inside a commit of the model, for crashes between every pair of writes.
	ModelStep = modelfile.ModelStep
	// ModelOptions makes a model misbehave.
	ModelOptions = modelfile.ModelOptions
)

// Constants of package internal/modelfile.
const (
	// ModelBeforeWrite is before anything of the commit has left the process.
	ModelBeforeWrite = modelfile.ModelBeforeWrite
	// ModelBeforeSync is after the commit was written and before it is durable: a crash may keep or lose it.
	ModelBeforeSync = modelfile.ModelBeforeSync
	// ModelAfterSync is after it became durable and before the committer knows.
	ModelAfterSync = modelfile.ModelAfterSync
)

// model is embedded under this name, which keeps the field private.
type model = modelfile.ModelFile

// ModelFile is File in memory, for crash simulations. Package internal/modelfile documents its other methods.
type ModelFile struct{ *model }

// NewModelFile makes an empty model with all its buckets.
func NewModelFile(options ModelOptions) *ModelFile {
	return &ModelFile{modelfile.NewModelFile(options)}
}

// LoadModelFile opens a model from the bytes of another model's snapshot. It returns ErrFileDamaged if a record cannot
// be parsed.
func LoadModelFile(snapshot []byte, options ModelOptions) (*ModelFile, error) {
	m, err := modelfile.LoadModelFile(snapshot, options)
	if err != nil {
		return nil, err
	}
	return &ModelFile{m}, nil
}

// Crash ends this model as a crash of the machine does, and gives the one that a new start finds: the durable commits
// and the first `keep` of those that were not synced, where keep is asked with their number.
func (f *ModelFile) Crash(keep func(unsynced int) int) *ModelFile {
	return &ModelFile{f.model.Crash(keep)}
}

// Kill ends this model as the end of the process does, and gives the one that a new start finds.
func (f *ModelFile) Kill() *ModelFile { return &ModelFile{f.model.Kill()} }

// Reopen closes this model cleanly, and gives the one that a new start finds.
func (f *ModelFile) Reopen() *ModelFile { return &ModelFile{f.model.Reopen()} }

// WithInstall returns the model as a File that can install snapshots. take consumes the received file at path and
// returns its content, which becomes the model's durable state.
func (f *ModelFile) WithInstall(take func(path string) (*ModelFile, error)) storeactor.File {
	return f.model.WithInstall(func(path string) (*model, error) {
		received, err := take(path)
		if err != nil {
			return nil, err
		}
		return received.model, nil
	})
}

// Inspect is InspectSnapshot for a model.
func (f *ModelFile) Inspect() (storeactor.SnapshotInfo, error) {
	view, err := f.View()
	if err != nil {
		return storeactor.SnapshotInfo{}, err
	}
	defer view.Release()
	return dbread.ReadSnapshotInfo(view)
}
