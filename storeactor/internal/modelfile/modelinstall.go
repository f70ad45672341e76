package modelfile

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// LoadModelFile opens a model from the bytes of another model's snapshot. It returns ErrFileDamaged if a record cannot
// be parsed.
func LoadModelFile(snapshot []byte, options ModelOptions) (*ModelFile, error) {
	commit := NewModelFile(options).durable
	for line := range bytes.Lines(snapshot) {
		record, whole := bytes.CutSuffix(line, []byte("\n"))
		bucket, pair, _ := bytes.Cut(record, []byte(" "))
		hexKey, hexValue, paired := bytes.Cut(pair, []byte("="))
		key, keyErr := hex.AppendDecode(nil, hexKey)
		value, valueErr := hex.AppendDecode([]byte{}, hexValue)
		tree := commit.buckets[proto.Bucket(bucket)]
		if !whole || !paired || tree == nil || errors.Join(keyErr, valueErr) != nil {
			return nil, fmt.Errorf("%w: invalid record %.60q", dbfile.ErrDamaged, line)
		}
		tree.Set(modelPair{key, value})
		commit.bytes += int64(len(key) + len(value))
	}
	return openModel(commit, options), nil
}

// WithInstall returns the model as a File that can install snapshots. take consumes the received file at path and
// returns its content, which becomes the model's durable state.
func (f *ModelFile) WithInstall(take func(path string) (*ModelFile, error)) dbfile.File {
	return &installableModel{f, take}
}

type installableModel struct {
	*ModelFile
	take func(path string) (*ModelFile, error)
}

// Install implements dbfile.Installer.
func (f *installableModel) Install(path string, check func(dbfile.File) error) error {
	received, err := f.take(path)
	if err != nil {
		return err
	}
	if err := check(received); err != nil {
		return err
	}
	f.txs.Lock()
	defer f.txs.Unlock()
	if f.txs.Closed {
		return dbfile.ErrClosed
	}
	f.durable, f.unsynced, f.highest = received.last(), nil, received.highest
	return nil
}
