package clustersim

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"maps"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"troupe/cmd/node"
	"troupe/proto"
)

const (
	revocationsStay   invariant = "only a later list takes a revocation back"
	revocationsSpread invariant = "every member comes to hold the revocations of all lists"

	// longList needs several entries.
	longList = 2000
)

// authority is the clients' CA. Members read its real files.
type authority struct {
	dir         string
	certificate *x509.Certificate
	key         ed25519.PrivateKey
	// lists are in the order of their dates. The first one is empty, and newest is the one that the CA continues.
	lists  []*revocationList
	newest int
	// shared has the serial numbers in the agreed state, and checked is that state.
	shared  map[string]bool
	checked *proto.Revocations
	serials int64
}

type revocationList struct {
	number  int64
	serials map[string]bool
	der     []byte
	// delivered is set once a member has had the file.
	delivered bool
}

func newAuthority(dir string) *authority {
	a := &authority{dir: dir, shared: map[string]bool{}}
	a.key = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{SerialNumber: big.NewInt(1), IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, NotAfter: time.Date(2999, 1, 1, 0, 0, 0, 0, time.UTC)}
	der := must(x509.CreateCertificate(rand.Reader, template, template, a.key.Public(), a.key))
	a.certificate = must(x509.ParseCertificate(der))
	check(os.WriteFile(filepath.Join(dir, "ca"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	a.sign(1, map[string]bool{})
	a.newest = a.sign(2, a.withMore(nil, 2))
	return a
}

func (a *authority) withMore(serials map[string]bool, n int) map[string]bool {
	more := map[string]bool{}
	maps.Copy(more, serials)
	for range n {
		a.serials++
		more[new(big.Int).Lsh(big.NewInt(a.serials), 120).Text(16)] = true
	}
	return more
}

// sign returns the position of the new list.
func (a *authority) sign(number int64, serials map[string]bool) int {
	date := time.Unix(int64(1e9+len(a.lists)), 0)
	list := &x509.RevocationList{Number: big.NewInt(number), ThisUpdate: date, NextUpdate: date}
	for _, text := range slices.Sorted(maps.Keys(serials)) {
		serial, _ := new(big.Int).SetString(text, 16)
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries,
			x509.RevocationListEntry{SerialNumber: serial, RevocationTime: date})
	}
	der := must(x509.CreateRevocationList(rand.Reader, list, a.certificate, a.key))
	a.lists = append(a.lists, &revocationList{number: number, serials: serials, der: der})
	return len(a.lists) - 1
}

// deliver writes the member's file, which a running member reads within two seconds.
func (a *authority) deliver(m *member) string {
	path := filepath.Join(a.dir, m.Name)
	a.lists[m.list].delivered = true
	check(os.WriteFile(path, a.lists[m.list].der, 0o600))
	return path
}

func (p *process) applyRevocationList(cfg *node.Config) {
	if b := p.w.backups; b != nil && b.authority != nil {
		cfg.ClientTLS.TrustedCAFile = filepath.Join(b.authority.dir, "ca")
		cfg.ClientTLS.CRLFile = b.authority.deliver(p.member)
	}
}

// issueList revokes more certificates, and gives the list to some members. The CA's next list may also take some back.
// An old copy of the CA's directory keeps the number of its own last list, as troupectl does.
func (w *world) issueList(*process) {
	a := w.backups.authority
	from, added := a.lists[a.newest], 1+w.random.IntN(3)
	if w.oneIn(12) {
		added = longList
	}
	var list int
	if w.oneIn(3) {
		w.count["list from an old copy of the CA"]++
		from = a.lists[w.random.IntN(len(a.lists))]
		list = a.sign(from.number, a.withMore(from.serials, added))
	} else {
		serials := maps.Clone(from.serials)
		for _, serial := range slices.Sorted(maps.Keys(serials)) {
			if w.oneIn(4) {
				delete(serials, serial)
			}
		}
		list = a.sign(from.number+1, a.withMore(serials, added))
		a.newest = list
	}
	for _, p := range w.processes() {
		if w.oneIn(2) {
			p.list = list
			a.deliver(p.member)
		}
	}
}

func (w *world) revertList(p *process) {
	w.note("outdated list", p.member)
	p.list = w.random.IntN(len(w.backups.authority.lists))
	w.backups.authority.deliver(p.member)
	w.restart(p)
}

// takesBack reports whether the list at one position takes back a revocation of the list at another.
func (a *authority) takesBack(later, earlier int, serial string) bool {
	l := a.lists[later]
	return later > earlier && l.number > a.lists[earlier].number && a.lists[earlier].serials[serial] && !l.serials[serial]
}

// mayBeTakenBack reports whether a delivered list takes back the revocation of some list.
func (a *authority) mayBeTakenBack(serial string) bool {
	for later, l := range a.lists {
		for earlier := range later {
			if l.delivered && a.takesBack(later, earlier, serial) {
				return true
			}
		}
	}
	return false
}

func serialsIn(r *proto.Revocations) map[string]bool {
	serials := map[string]bool{}
	for _, record := range r.All() {
		_, text, _ := strings.Cut(record.Text, "\n")
		for serial := range strings.FieldsSeq(text) {
			serials[serial] = true
		}
	}
	return serials
}

// checkRevocations follows the agreed state, also across a restore.
func (w *world) checkRevocations(m *proto.Membership) {
	if w.backups == nil || w.backups.authority == nil || w.backups.authority.checked == m.Revocations {
		return
	}
	a, now := w.backups.authority, serialsIn(m.Revocations)
	for _, serial := range slices.Sorted(maps.Keys(a.shared)) {
		if now[serial] {
			continue
		}
		if w.count["revocation taken back"]++; !a.mayBeTakenBack(serial) {
			w.fail(revocationsStay, "serial %s is no longer revoked", serial)
		}
	}
	if len(now) > len(a.shared) {
		w.count["revocation shared"]++
	}
	a.shared, a.checked = now, m.Revocations
}

// awaitRevocations runs after the faults. The members keep their different lists, and must stop proposing.
func (w *world) awaitRevocations() {
	a := w.backups.authority
	if a == nil {
		return
	}
	settled := func() bool {
		before := w.head().index
		w.sleep(3 * time.Second) // longer than the pause between two looks at a file
		return w.head().index == before
	}
	if !w.eventually(time.Minute, settled) {
		w.fail(revocationsSpread, "the members do not stop proposing%s", w.describe())
	}
	for _, m := range w.membership().Members {
		p := w.members[m.ID-1].process
		if held := serialsIn(p.troupe.Membership().Revocations); !maps.Equal(held, a.shared) {
			w.fail(revocationsSpread, "%s holds %d revocations, and the cluster %d", p.Name, len(held), len(a.shared))
		}
		for _, serial := range slices.Sorted(maps.Keys(a.lists[p.list].serials)) {
			if !a.shared[serial] && !a.mayBeTakenBack(serial) {
				w.fail(revocationsSpread, "serial %s from the list of %s is not shared", serial, p.Name)
			}
		}
		if p.list != len(a.lists)-1 || p.list != a.newest {
			continue
		}
		for _, serial := range slices.Sorted(maps.Keys(a.shared)) {
			if !a.lists[p.list].serials[serial] {
				w.fail(revocationsSpread, "%s has the last list, but serial %s is not taken back", p.Name, serial)
			}
		}
	}
}
