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

// File says where an upload goes.
type File struct {
	// Path is absolute, and its directory exists.
	Path string
	// Owner and Group are root's unless they are set.
	Owner, Group string
	Mode         fs.FileMode
	// SHA256, in hexadecimal, is what the content must have. Without it, the content must be what the reader gave.
	SHA256 string
}

// placeScript has the uploaded file as its input. It changes the owner and the mode through that, and not by the name,
// which the directory's owner could replace with a link.
const placeScript = `from=$1 to=$2 owner=$3 mode=$4 want=$5
trap 'rm -f -- "$from"' EXIT
got=$(sha256sum)
[ "${got%% *}" = "$want" ] || { echo "its SHA-256 is ${got%% *}, and should be $want" >&2; exit 1; }
[ "$owner" = : ] || chown -- "${owner%:}" /dev/stdin
chmod "$mode" /dev/stdin
sync /dev/stdin
mv -fT -- "$from" "$to"
sync -- "${to%/*}/"`

// Upload replaces a file with content of any size. Whenever it is interrupted, the host has the old file or the whole
// new one. Only root can read the new one until it has its owner and mode.
func (s *Session) Upload(ctx context.Context, f File, content io.Reader) error {
	dir, name := path.Split(f.Path)
	if !path.IsAbs(dir) || name == "" {
		return fmt.Errorf("%s: %q is not the absolute path of a file", s.host, f.Path)
	}
	// The name is fixed, so that the next upload removes what a power cut has left.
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
