package sshhost

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"path"
)

// File describes the destination of an upload.
type File struct {
	// Path must be absolute, and its directory must exist.
	Path string
	// Owner and Group default to root.
	Owner, Group string
	Mode         fs.FileMode
	// SHA256 is the digest, in hexadecimal, that the uploaded content must have. If it is empty, the host checks the
	// content against the digest of the bytes that Upload has read.
	SHA256 string
}

// placeScript checks an uploaded file and moves it into place. The file is the script's standard input. The script sets
// the owner and the mode through /dev/stdin, and not by the file's name, because the directory's owner could replace
// that name with a link.
const placeScript = `from=$1 to=$2 owner=$3 mode=$4 want=$5
trap 'rm -f -- "$from"' EXIT
got=$(sha256sum)
[ "${got%% *}" = "$want" ] || { echo "its SHA-256 is ${got%% *}, and should be $want" >&2; exit 1; }
[ "$owner" = : ] || chown -- "${owner%:}" /dev/stdin
chmod "$mode" /dev/stdin
sync /dev/stdin
mv -fT -- "$from" "$to"
sync -- "${to%/*}/"`

// Upload atomically replaces a file with content of any size. If the upload is interrupted, the host has either the old
// file or the complete new file. Only root can read the new file until its owner and mode are set.
func (s *Session) Upload(ctx context.Context, f File, content io.Reader) error {
	dir, name := path.Split(f.Path)
	if !path.IsAbs(dir) || name == "" {
		return fmt.Errorf("%s: %q is not the absolute path of a file", s.host, f.Path)
	}
	// The temporary name is fixed, so that the next upload removes any file that a power cut has left behind.
	unfinished := dir + "." + name + ".upload"
	sent := sha256.New()
	_, err := s.call(ctx, placeScript, unfinished, io.TeeReader(content, sent), func() []string {
		return []string{noLimit, unfinished, f.Path, f.Owner + ":" + f.Group, fmt.Sprintf("%o", f.Mode.Perm()),
			cmp.Or(f.SHA256, hex.EncodeToString(sent.Sum(nil)))}
	})
	if err != nil {
		return fmt.Errorf("writing %s on %w", f.Path, err)
	}
	return nil
}
