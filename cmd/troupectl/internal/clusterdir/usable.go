package clusterdir

import (
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/pemfile"
)

// CheckFolders returns an error if a member's folder has TLS files with which the member could not start, or would be
// rejected by its peers. It also checks the access keys of the backup's bucket.
//
// Without this check, a bad file such as an encrypted peer.key could go unnoticed. `troupectl apply` delivers TLS files
// to all hosts at once, and a running member that cannot load them keeps using its previous files. The members would
// fail only at their next start, for example all together after a power cut.
func (d *Dir) CheckFolders() error {
	folders := map[string]map[string][]byte{}
	for _, m := range d.Members {
		files, err := d.memberFiles(m)
		if err != nil {
			return err
		}
		if name, err := unusable(files); err != nil {
			return fmt.Errorf("%s: %w. Put the right file back, or remove it from the folder",
				filepath.Join(d.MemberFolder(m.Name), name), err)
		}
		if err := d.checkCredentials(m, files); err != nil {
			return err
		}
		folders[m.Name] = files
	}
	for _, m := range d.Members {
		if d.FromEtcd != nil {
			if err := d.checkEtcdFiles(m, folders); err != nil {
				return err
			}
		}
		file := filepath.Join(d.MemberFolder(m.Name), Peer.CertFile())
		chain, err := pemfile.ParseBundle(folders[m.Name][Peer.CertFile()])
		if err != nil { // after an interrupted `cert revoke`, the member has no peer certificate
			continue
		}
		if err := chain.List[0].VerifyHostname(m.Host); err != nil {
			return fmt.Errorf("%s is for another host: %w. Put the right certificate and key back", file, err)
		}
		for _, other := range d.Members {
			if trusted, _ := pemfile.ParseBundle(folders[other.Name][PeerCAFile]); !signsAny(trusted.List, chain.List) {
				return fmt.Errorf(`%s is not from a CA in %s. Follow "Rotate a CA" in docs/security.md step by step`,
					file, filepath.Join(d.MemberFolder(other.Name), PeerCAFile))
			}
		}
	}
	return nil
}

// checkCredentials returns an error if the bucket credentials file that the member is to get has no usable access keys.
// Delivering such a file would stop the member's backup.
func (d *Dir) checkCredentials(m Member, files map[string][]byte) error {
	text, delivered := files[credentialsFile]
	if !delivered || d.own[m.Name].over(d.settings.over(Settings{})).text(keyCredentials) != deliveredCredentials {
		return nil
	}
	path := d.file(credentialsFile)
	if _, err := os.Stat(path); err != nil || d.BackupCredentials() == "" {
		path = filepath.Join(d.MemberFolder(m.Name), credentialsFile)
	}
	if err := objectstore.CheckDefaultProfile(text); err != nil {
		return fmt.Errorf("%s: %w. Put the bucket's keys back", path, err)
	}
	return nil
}

// unusable returns the name of the first of a member's TLS files that the daemon could not load, and the reason. A
// missing private key is accepted, because the key may exist only on the host.
func unusable(files map[string][]byte) (name string, _ error) {
	for _, name := range []string{CAFile, PeerCAFile, Server.CertFile(), Peer.CertFile()} {
		if data, exists := files[name]; exists {
			if bundle, err := pemfile.ParseBundle(data); err != nil || bundle.Skipped != nil {
				return name, errors.Join(err, bundle.Skipped)
			}
		}
	}
	for _, kind := range []Kind{Server, Peer} {
		if key, exists := files[kind.KeyFile()]; exists {
			if _, _, err := pemfile.ParsePair(files[kind.CertFile()], key); err != nil {
				return kind.KeyFile(), fmt.Errorf("it is not the key of %s: %w", kind.CertFile(), err)
			}
		}
	}
	for _, name := range []string{ClientCRLFile, PeerCRLFile} {
		if !hasOnlyLists(files[name]) {
			return name, errors.New("it is no revocation list")
		}
	}
	return "", nil
}

func hasOnlyLists(data []byte) bool {
	blocks, damaged, err := pemfile.Decode(data)
	if err != nil {
		return parseCRL(data) != nil // not PEM, so try DER
	}
	for _, block := range blocks {
		damaged = damaged || parseCRL(block.Bytes) == nil
	}
	return !damaged
}

// signsAny reports whether a certificate in chain is one of the authorities, or is signed by one. It ignores validity
// dates, because an expired certificate must not block the delivery of other files.
func signsAny(authorities, chain []*x509.Certificate) bool {
	return slices.ContainsFunc(authorities, func(ca *x509.Certificate) bool {
		return slices.ContainsFunc(chain, func(c *x509.Certificate) bool {
			return c.Equal(ca) || c.CheckSignatureFrom(ca) == nil
		})
	})
}
