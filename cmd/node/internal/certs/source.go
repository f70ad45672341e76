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
	seen       os.FileInfo // the file's metadata at the last read, or nil if that read failed
}

// changed reports whether the file may have changed since the last read, judging by its metadata. It follows symbolic
// links, so it also detects a link that points to another file than before.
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
	// Accept only a regular file or /dev/null. A pipe cannot be read a second time, and opening one could block every
	// handshake.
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

// source is a group of files that are reloaded together, such as a certificate and its key, with their last valid
// content. Set.mu guards all fields except current.
type source struct {
	files   []*file
	parse   func(contents [][]byte) (*material, error)
	current atomic.Pointer[material] // nil until the files have been valid once
	// checkUsable returns an error if the previous content should stay in use, although the new content is valid.
	checkUsable func(src *source, previous, next *material, now time.Time) error

	contents [][]byte // the bytes from which current was parsed
	failure  string   // the reload error that was logged last
	// warning is the last warning that was logged about a certificate's validity period, and warned is when it was logged.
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

// checkReplaces returns an error if the new content m must not replace previous, the content in use. That is the case
// if m has a corrupt part and previous has none, or if m is a key pair outside its validity period. If previous is
// itself a key pair outside its validity period, any content may replace it.
func (m *material) checkReplaces(previous *material, now time.Time) error {
	if previous.checkLeafDates(now) == nil {
		if err := m.checkComplete(); err != nil && previous.checkComplete() == nil {
			return err
		}
		return m.checkLeafDates(now)
	}
	return nil
}

// checkLeafDates returns an error if m is a key pair whose leaf certificate has expired or is not valid yet.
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
