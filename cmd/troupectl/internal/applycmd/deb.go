package applycmd

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"regexp"
	"strconv"
	"strings"
)

const (
	arMagic         = "!<arch>\n"
	arHeaderBytes   = 60
	controlBytesMax = 1 << 20
)

var (
	errNoPackage = errors.New("it is no Debian package, or only a part of one")

	packageField = regexp.MustCompile(`(?m)^Package: *troupe *$`)
	versionField = regexp.MustCompile(`(?m)^Version: *(\d[\w.+~:-]*) *$`)
)

// readPackage returns the version and the SHA-256 digest of troupe's Debian package. It reads a release's package by
// itself, and needs dpkg-deb only for a package whose control archive is not compressed with gzip.
func readPackage(ctx context.Context, file string) (version, digest string, err error) {
	control, err := readControl(file)
	if err != nil {
		return "", "", err
	}
	if control == nil {
		if control, err = exec.CommandContext(ctx, "dpkg-deb", "--field", "--", file).Output(); err != nil {
			return "", "", fmt.Errorf("only dpkg-deb reads its compression: %w", err)
		}
	}
	match := versionField.FindSubmatch(control)
	if match == nil || !packageField.Match(control) {
		return "", "", errors.New("it is not troupe's package")
	}
	digest, err = digestOf(file)
	return string(match[1]), digest, err
}

// readControl returns the control file of the Debian package at name, which is an ar archive. It returns nil without an
// error if the control archive is not compressed with gzip.
func readControl(name string) (control []byte, _ error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	magic := make([]byte, len(arMagic))
	if _, err := io.ReadFull(file, magic); err != nil || string(magic) != arMagic {
		return nil, errNoPackage
	}
	for header := make([]byte, arHeaderBytes); ; {
		_, err := io.ReadFull(file, header)
		size, invalid := strconv.ParseUint(strings.TrimSpace(string(header[48:58])), 10, 63)
		if cmp.Or(err, invalid) != nil {
			return nil, errNoPackage
		}
		part := &io.LimitedReader{R: file, N: int64(size)}
		if strings.HasPrefix(string(header), "control.tar.gz") {
			if control, err = controlIn(part); err != nil {
				return nil, errNoPackage
			}
		}
		if _, err := io.Copy(io.Discard, part); err != nil || part.N > 0 {
			return nil, cmp.Or(err, errNoPackage)
		}
		if strings.HasPrefix(string(header), "data.tar") {
			return control, nil
		}
		if _, err := file.Seek(int64(size%2), io.SeekCurrent); err != nil { // parts begin at even offsets
			return nil, err
		}
	}
}

func controlIn(compressed io.Reader) ([]byte, error) {
	plain, err := gzip.NewReader(compressed)
	if err != nil {
		return nil, err
	}
	for files := tar.NewReader(plain); ; {
		header, err := files.Next()
		if err != nil {
			return nil, err
		}
		if path.Clean(header.Name) == "control" {
			return io.ReadAll(io.LimitReader(files, controlBytesMax))
		}
	}
}

func digestOf(name string) (string, error) {
	file, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer file.Close()
	sum := sha256.New()
	_, err = io.Copy(sum, file)
	return fmt.Sprintf("%x", sum.Sum(nil)), err
}
