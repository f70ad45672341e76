package certs

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"troupe/cmd/internal/pemfile"
)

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
	if f.path == "" {
		return nil, errors.New("the flag is not set")
	}
	info, err := os.Stat(f.path)
	if err != nil {
		return nil, err
	}
	// A pipe cannot be read again, and opening it could block every handshake.
	if !info.Mode().IsRegular() && f.path != os.DevNull {
		return nil, errors.New("not a regular file")
	}
	data, err := pemfile.Read(f.path)
	if err == nil {
		f.seen = info
	}
	return data, err
}

func (f *file) String() string { return "--" + f.flag + " " + f.path }

// source is a group of files that are replaced together, and their last valid content. Set.mu guards all but current.
type source struct {
	files   []*file
	parse   func(contents [][]byte) (*material, error)
	current atomic.Pointer[material] // nil until the files have been valid once
	// checkUsable can refuse content that is valid, in favour of the previous content.
	checkUsable func(src *source, previous, next *material, now time.Time) error

	contents [][]byte // that current was parsed from
	failure  string   // the reload error that was logged last
	// warning is the last message about the validity period, and warned its time.
	warning string
	warned  time.Time
}

// loaded returns the content in use, or nil if there is none. s may be nil.
func (s *source) loaded() *material {
	if s == nil {
		return nil
	}
	return s.current.Load()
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
	if previous := s.current.Load(); err == nil && previous != nil {
		err = cmp.Or(next.checkReplaces(previous, now), s.checkUsable(s, previous, next, now))
	}
	if err != nil {
		return false, fmt.Errorf("%s: %w", strings.Join(names, " with "), err)
	}
	s.contents, s.warning = contents, ""
	s.current.Store(next)
	return true, nil
}

// checkReplaces refuses content with a fault that the content in use does not have. Anything may replace a key pair
// that is outside its validity period.
func (m *material) checkReplaces(previous *material, now time.Time) error {
	if previous.checkLeafDates(now) == nil {
		if err := m.checkComplete(); err != nil && previous.checkComplete() == nil {
			return err
		}
		return m.checkLeafDates(now)
	}
	return nil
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
