package clusterdir

import (
	"os"
	"slices"
	"testing"

	"troupe/cmd/troupectl/internal/planner"
)

// loseAfter lets a copy of the directory make a change and deliver it. The original then adopts what the hosts have.
func loseAfter(t *testing.T, older *Dir, change func(lost *Dir)) (lost *Dir) {
	t.Helper()
	path := t.TempDir()
	must(t, os.CopyFS(path, os.DirFS(older.Path)))
	lost, err := OpenWhole(path, older.now)
	must(t, err)
	t.Cleanup(lost.Close)
	change(lost)
	var hosts []HostFiles
	for _, m := range lost.Members {
		files, err := lost.memberFiles(m)
		must(t, err)
		files[ConfigFile] = lost.Render(m, planner.BootstrapSettings{})
		hosts = append(hosts, HostFiles{Files: files, Listed: true})
	}
	_, err = older.Adopt(hosts)
	must(t, err)
	return lost
}

func TestRevoke_CoversTheRenewalsOfALostCopy(t *testing.T) {
	d := wholeDir(t, t.TempDir(), "a=a", "b=b")
	must(t, d.AddClient("app", 1))
	lost := loseAfter(t, d, func(lost *Dir) {
		for range 3 {
			must(t, lost.Renew(nil, nil, 1))
		}
	})
	for _, name := range []string{"app", "b"} {
		_, err := d.Revoke(name)
		must(t, err)
	}
	for _, kind := range []Kind{Client, Peer} {
		a := lost.issuer(kind)
		for _, issued := range a.issued[1:] {
			c := lost.describe(a, issued)
			if want := c.Name == "app" || c.Name == "b"; d.issuer(kind).revoked(issued) != want {
				t.Errorf("revoked should be %t for %+v", want, c)
			}
		}
	}
	if unseen, err := d.Unseen(); len(unseen) > 0 || err != nil {
		t.Errorf("unseen: %q, %v", unseen, err)
	}
}

func TestRevoke_CoversTheRenewalsOfAMemberWhoseHostIsLost(t *testing.T) {
	d, path := wholeDir(t, t.TempDir(), "a=a", "b=b"), t.TempDir()
	must(t, os.CopyFS(path, os.DirFS(d.Path)))
	lost := wholeDir(t, path)
	must(t, lost.Renew(nil, nil, 1))
	_, err := d.Revoke("b")
	must(t, err)
	for _, issued := range lost.peerCA.issued[1:] {
		if d.peerCA.revoked(issued) != (lost.describe(lost.peerCA, issued).Name == "b") {
			t.Errorf("%s: revoked is %t", issued.Subject, d.peerCA.revoked(issued))
		}
	}
}

func TestAdopt_ReportsAnEarlierRevocationThatMayMissARenewal(t *testing.T) {
	path, listed := unpack(t, "testdata/0.13.0.zip")
	d, err := OpenWhole(path, listed[len(listed)-1].Expires)
	must(t, err)
	t.Cleanup(d.Close)
	delivered := func() []HostFiles {
		lists := map[string][]byte{ClientCRLFile: d.clientCA.encodeCRL(), PeerCRLFile: d.peerCA.encodeCRL()}
		return []HostFiles{{Files: lists}}
	}
	hosts := delivered()
	_, err = d.Revoke("app")
	must(t, err)
	_, err = d.Adopt(hosts)
	must(t, err)
	wantError(t, d.CheckPendingRevocations(hosts), "app MAY STILL HAVE A VALID CERTIFICATE")
	must(t, d.CheckPendingRevocations(delivered()))
	if unseen, err := d.Unseen(); !slices.Contains(unseen, d.Members[0].Name) {
		t.Errorf("no host has shown a peer certificate, but unseen is %q, %v", unseen, err)
	}
}

func TestAdopt_NotesAClientThatMayHaveANewKey(t *testing.T) {
	d := wholeDir(t, t.TempDir(), "a=a")
	must(t, d.AddClient("app", 1))
	loseAfter(t, d, func(lost *Dir) {
		_, err := lost.Revoke("app")
		must(t, err)
		must(t, lost.AddClient("app", 1))
	})
	if unseen, err := d.Unseen(); !slices.Equal(unseen, []string{"app"}) {
		t.Errorf("unseen: %q, %v", unseen, err)
	}
}

func TestAdopt_NotesTheClientsOfAnEarlierRelease(t *testing.T) {
	path, listed := unpack(t, "testdata/0.13.0.zip")
	d, err := OpenWhole(path, listed[len(listed)-1].Expires)
	must(t, err)
	t.Cleanup(d.Close)
	must(t, d.AddClient("new", 1))
	loseAfter(t, d, func(*Dir) {})
	if unseen, err := d.Unseen(); !slices.Contains(unseen, "app") || slices.Contains(unseen, "new") {
		t.Errorf("unseen: %q, %v", unseen, err)
	}
}

// The planner withholds only the serial numbers that it knows. Any other would cut off a member that is still a voter.
func TestDescribe_ListsEverySerialNumberInThePeerList(t *testing.T) {
	path, listed := unpack(t, "testdata/0.13.0.zip")
	d, err := OpenWhole(path, listed[len(listed)-1].Expires)
	must(t, err)
	t.Cleanup(d.Close)
	name := d.Members[0].Name
	_, err = d.Revoke(name)
	must(t, err)
	dir := described(t, d).Directory
	var known []string
	for _, r := range dir.Revoked {
		known = append(known, r.Serial)
	}
	slices.Sort(known)
	if want := slices.Compact(dir.Lists[PeerCRLFile].Serials); len(want) < 2 || !slices.Equal(known, want) {
		t.Errorf("the planner knows %q, but peer.crl lists %q", known, want)
	}
}

// The older copy's certificate has the same serial number, and lacks the further address.
func TestDescribe_TellsARenewalFromThatOfAnotherCopy(t *testing.T) {
	newer := wholeDir(t, t.TempDir(), "a=a")
	path := t.TempDir()
	must(t, os.CopyFS(path, os.DirFS(newer.Path)))
	older := wholeDir(t, path)
	must(t, newer.Renew([]string{"a"}, []string{"further"}, 1))
	must(t, older.Renew([]string{"a"}, nil, 1))

	w, wanted := described(t, newer).Assumed(), described(t, older)
	w.Directory, w.Hosts[0].Want = wanted.Directory, wanted.Hosts[0].Want
	if next := planner.Next(w); len(next.Steps) > 0 || len(next.Problems) == 0 {
		t.Errorf("%+v", next)
	}
}
