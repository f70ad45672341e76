package certs

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

const fileBytesMax = 16 << 20

// file is the file that a flag names.
type file struct {
	flag, path string
	seen       os.FileInfo // at the last read; nil if that failed
}

// changed follows symbolic links, so it also detects a link that was pointed elsewhere.
func (f *file) changed() bool {
	info, err := os.Stat(f.path)
	return err != nil || f.seen == nil || !os.SameFile(info, f.seen) || info.Size() != f.seen.Size() ||
		!info.ModTime().Equal(f.seen.ModTime())
}

func (f *file) read() ([]byte, error) {
	f.seen = nil
	info, err := os.Stat(f.path)
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, errors.New("not a regular file")
	case info.Size() == 0:
		return nil, errors.New("the file is empty")
	case info.Size() > fileBytesMax:
		return nil, fmt.Errorf("the file is larger than %d MiB", fileBytesMax>>20)
	}
	data, err := os.ReadFile(f.path)
	if err != nil {
		return nil, err
	}
	f.seen = info
	// Concatenated files can have a byte-order mark before any block, which would hide the block from pem.Decode.
	data = bytes.ReplaceAll(data, []byte("\ufeff"+pemBegin), []byte(pemBegin))
	return bytes.TrimPrefix(data, []byte("\ufeff")), nil
}

func (f *file) String() string { return "--" + f.flag + " " + f.path }

// source is a group of files that are replaced together, and their last valid content. Set.mu guards all but current.
type source struct {
	files   []*file
	parse   func(contents [][]byte) (*material, error)
	current atomic.Pointer[material]

	contents [][]byte // that current was parsed from
	failure  string   // the reload error that was logged last
	// warning is the last message about the validity period, and warned its time.
	warning string
	warned  time.Time
}

// load reads the files and reports whether their content is new. After an error, the previous content stays in use.
func (s *source) load(now time.Time) (replaced bool, err error) {
	contents, names := make([][]byte, len(s.files)), make([]string, len(s.files))
	for i, f := range s.files {
		if contents[i], err = f.read(); err != nil {
			return false, fmt.Errorf("%s: %w", f, err)
		}
		names[i] = f.String()
	}
	if slices.EqualFunc(contents, s.contents, bytes.Equal) {
		return false, nil
	}
	next, err := s.parse(contents)
	if previous := s.current.Load(); err == nil && previous != nil && previous.checkLeafDates(now) == nil {
		err = next.checkLeafDates(now)
	}
	if err != nil {
		return false, fmt.Errorf("%s: %w", strings.Join(names, " with "), err)
	}
	s.contents, s.warning = contents, ""
	s.current.Store(next)
	return true, nil
}

// checkLeafDates fails for a key pair that is outside its validity period.
func (m *material) checkLeafDates(now time.Time) error {
	if m.pair.PrivateKey == nil {
		return nil
	}
	if leaf := m.certificates[0]; now.Before(leaf.NotBefore) || now.After(leaf.NotAfter) {
		return fmt.Errorf("the certificate has expired or is not yet valid: it is valid from %s to %s",
			leaf.NotBefore.Format(time.RFC3339), leaf.NotAfter.Format(time.RFC3339))
	}
	return nil
}
