package modelfile

import (
	"bytes"
	"fmt"
	"io"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// modelView is FileView over one commit of the model.
type modelView struct {
	dbfile.Gate
	commit *modelCommit
}

// View implements File.
func (f *ModelFile) View() (dbfile.FileView, error) {
	v := &modelView{}
	err := f.txs.OpenView(&v.Gate, func() error {
		v.commit = f.last()
		return nil
	}, func() {})
	if err != nil {
		return nil, err
	}
	return v, nil
}

// OpenViews implements File.
func (f *ModelFile) OpenViews() int { return f.txs.OpenViews() }

// CutOff implements File.
func (f *ModelFile) CutOff() { f.txs.CutOff() }

// PrepareRemap implements File.
func (f *ModelFile) PrepareRemap() { f.txs.PrepareRemap() }

// Append implements FileView.
func (v *modelView) Append(to []byte, bucket proto.Bucket, key []byte) ([]byte, bool, error) {
	if !v.Enter() {
		return to, false, dbfile.ErrViewCutOff
	}
	defer v.Leave()
	tree := v.commit.buckets[bucket]
	if tree == nil {
		return to, false, nil
	}
	pair, found := tree.Get(modelPair{key: key})
	return append(to, pair.value...), found, nil
}

// ValueSize implements FileView.
func (v *modelView) ValueSize(bucket proto.Bucket, key []byte) (int, bool, error) {
	value, found, err := v.Append(nil, bucket, key)
	return len(value), found, err
}

// Scan implements FileView.
func (v *modelView) Scan(bucket proto.Bucket, from, to []byte, f func(key, value []byte) bool) error {
	if !v.Enter() {
		return dbfile.ErrViewCutOff
	}
	defer v.Leave()
	tree := v.commit.buckets[bucket]
	if tree == nil {
		return nil
	}
	cutOff := false
	tree.Ascend(modelPair{key: from}, func(pair modelPair) bool {
		if v.Ended() {
			cutOff = true
			return false
		}
		if to != nil && bytes.Compare(pair.key, to) >= 0 {
			return false
		}
		return f(pair.key, pair.value)
	})
	if cutOff {
		return dbfile.ErrViewCutOff
	}
	return nil
}

// Image implements dbfile.Copyable. The model's file is a text with all records.
func (v *modelView) Image() (*io.SectionReader, error) {
	image := v.commit.image()
	return v.Guard(bytes.NewReader(image), int64(len(image))), nil
}

// image is what the model has instead of the bytes of a file.
func (c *modelCommit) image() []byte {
	var out []byte
	for _, name := range dbfile.Buckets {
		c.buckets[name].Scan(func(pair modelPair) bool {
			out = fmt.Appendf(out, "%s %x=%x\n", name, pair.key, pair.value)
			return true
		})
	}
	return out
}
