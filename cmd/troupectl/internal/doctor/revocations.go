package doctor

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"path/filepath"

	"troupe/cmd/internal/pemfile"
	"troupe/cmd/troupectl/internal/clusterdir"
)

// revocationList is a certificate revocation list from --crl-dir, which every member should have loaded. Comparing the
// members with each other is not enough, because they also agree if all of them lack the list.
type revocationList struct {
	// flag is the name of the server flag through which a member loads the list.
	flag, path, fingerprint string
}

// readRevocationLists reads the revocation lists in dir, which is a member's folder as `troupectl init` writes it. It
// returns no lists if dir is "".
func readRevocationLists(dir string) ([]revocationList, error) {
	if dir == "" {
		return nil, nil
	}
	lists := []revocationList{
		{flag: "client-crl-file", path: filepath.Join(dir, clusterdir.ClientCRLFile)},
		{flag: "peer-crl-file", path: filepath.Join(dir, clusterdir.PeerCRLFile)},
	}
	for i := range lists {
		revoked, err := readRevoked(lists[i].path)
		if err != nil {
			return nil, fmt.Errorf("--crl-dir needs a member's folder from init: %w", err)
		}
		lists[i].fingerprint = pemfile.Fingerprint(revoked)
	}
	return lists, nil
}

func readRevoked(path string) ([]string, error) {
	data, err := pemfile.Read(path)
	if err != nil {
		return nil, err
	}
	return revokedIn(path, data)
}

func revokedIn(path string, data []byte) (items []string, _ error) {
	block, rest := pem.Decode(data)
	if block == nil {
		return nil, fmt.Errorf("%s is not in PEM", path)
	}
	for ; block != nil; block, rest = pem.Decode(rest) {
		list, err := x509.ParseRevocationList(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		for _, entry := range list.RevokedCertificateEntries {
			items = append(items, pemfile.RevokedItem(entry.SerialNumber.Text(16), list.Issuer.String()))
		}
	}
	return items, nil
}

// revocations reports the members whose loaded revocation lists are not known to equal the lists in --crl-dir.
func (j *diagnosis) revocations(members []*member) {
	for _, list := range j.revocationLists {
		others := filter(members, func(m *member) bool { return m.protections()[list.flag] != list.fingerprint })
		if len(others) > 0 {
			j.find(warning, nil, fmt.Sprintf("%s is not reported as the --%s of %s", list.path, list.flag, names(others)),
				"If that file is the current list, copy it to those members, which load it within seconds. etcd, and "+
					"troupe before 0.12.0, report no list, so compare their files yourself.")
		}
	}
}
