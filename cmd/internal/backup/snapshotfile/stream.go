package snapshotfile

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"hash"
	"io"
	"os"
)

// Stream calls fill to produce a backup, and passes the bytes on to w. It holds back the checksum at the end, and
// writes it only if it matches the data. So even if a user overlooks the error, the output cannot be mistaken for a
// valid backup.
func Stream(w io.Writer, fill func(io.Writer) error) (size int64, err error) {
	s := &checkedWriter{to: w, sum: sha256.New()}
	if err := fill(s); err != nil {
		return 0, err
	}
	if !hasChecksum(s.size) || !bytes.Equal(s.sum.Sum(nil), s.held) {
		return 0, errors.New("the checksum does not match: the download was altered or truncated")
	}
	_, err = w.Write(s.held)
	return s.size, err
}

// checkedWriter holds back the last 32 bytes written, which may be the checksum. It hashes all earlier bytes and passes
// them on.
type checkedWriter struct {
	to   io.Writer
	sum  hash.Hash
	held []byte
	size int64
}

func (s *checkedWriter) Write(b []byte) (int, error) {
	s.size += int64(len(b))
	s.held = append(s.held, b...)
	body := s.held[:max(0, len(s.held)-sha256.Size)]
	s.sum.Write(body)
	if _, err := s.to.Write(body); err != nil {
		return 0, err
	}
	s.held = append(s.held[:0], s.held[len(body):]...)
	return len(b), nil
}

// RestoreStream is Restore for a backup that can be read only once. It needs no space for a second copy.
func RestoreStream(ctx context.Context, from io.Reader, o RestoreOptions, progress Progress) (Restored, error) {
	if err := o.checkWALOptions(); err != nil {
		return Restored{}, err
	}
	if o.SkipHashCheck || o.choseEntries() || o.SourceWALDir != "" {
		return Restored{}, errors.New("--skip-hash-check, --source-wal-dir and --wal-entries need a named file")
	}
	return restore(ctx, o, func(database string, _ int, r *Restored) error {
		return Write(ctx, database, func(w io.Writer) error {
			return copyUntilDone(ctx, w, from)
		}, func(temporary string) (err error) {
			r.Snapshot, err = extract(ctx, io.Discard, temporary, false, progress)
			if err != nil {
				return err
			}
			return os.Truncate(temporary, r.Snapshot.Bytes-sha256.Size)
		})
	})
}

// copyUntilDone is io.Copy, but returns when ctx ends, also while a read blocks.
func copyUntilDone(ctx context.Context, w io.Writer, from io.Reader) error {
	out, in := io.Pipe()
	defer func() { _ = out.Close() }()
	defer context.AfterFunc(ctx, func() { in.CloseWithError(context.Cause(ctx)) })()
	go func() {
		_, err := io.Copy(in, from)
		in.CloseWithError(err)
	}()
	_, err := io.Copy(w, out)
	return err
}
