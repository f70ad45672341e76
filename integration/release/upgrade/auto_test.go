//go:build slow

package upgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// A release with --initial-cluster-state=auto has KIND.zip and KIND.txt for each of these kinds.
const (
	bootstrappedKind       = "auto-founded"
	restoredKind           = "auto-restored"
	bootstrapKind          = "auto-founding"
	pendingReplacementKind = "vacancy"
)

func TestMain(m *testing.M) { harness.Main(m) }

func autoArgs(args ...string) []string {
	return append(args, "--initial-cluster-state=auto", "--learner-promote-after=1s")
}

// newAuto prepares three members with an encrypted archive.
func newAuto(t *testing.T, root, program string) *continuous {
	return &continuous{Cluster: newCluster(t, root), root: root, program: program, encrypted: true}
}

// restoreArgs make a cluster that has lost all its data restore the archive.
func (c *continuous) restoreArgs() []string {
	return autoArgs("--initial-restore=latest", "--initial-restore-identity-file", filepath.Join(c.root, identityFile))
}

// awaitVoters waits until every member lists exactly the cluster's members, as voters.
func awaitVoters(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	for _, m := range c.Members {
		clustertest.Retry(t, "the voters according to "+m.String(), func(ctx context.Context) error {
			list, err := m.API.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
			if err != nil {
				return err
			}
			if len(list.Members) != len(c.Members) || slices.ContainsFunc(list.Members, (*pb.Member).GetIsLearner) {
				return fmt.Errorf("the members are %v", list.Members)
			}
			return nil
		})
	}
}

// wipeAndHeal deletes a member's data, and waits until it votes in the same cluster under a new ID.
func wipeAndHeal(t *testing.T, c *clustertest.Cluster, m *clustertest.Member) {
	t.Helper()
	before := m.Status(t).Header
	m.Kill(t)
	must(t, os.RemoveAll(m.Dir))
	m.Start(t)
	awaitVoters(t, c)
	if now := m.Status(t).Header; now.ClusterId != before.ClusterId || now.MemberId == before.MemberId {
		t.Fatalf("%s was %v and is %v, want a new member of the same cluster", m, before, now)
	}
}

// timelineFields has the fields of a report that come from the archive's keys, runs, origins and owner.
type timelineFields struct {
	Owner  string
	Chains []struct{ Chain, Origin, Encryption string }
	Latest struct {
		Chain  string
		Moment restorePoint
	}
}

// awaitLatest waits until the archive verifies, and its latest moment is the present one of the running cluster.
func (c *continuous) awaitLatest(t *testing.T) (h timelineFields) {
	t.Helper()
	cluster, want := fmt.Sprintf("%x-", c.Members[0].Status(t).Header.ClusterId), revision(t, c.Members[0])
	harness.Eventually(t, clustertest.Timeout, "the archive is complete", func() error {
		text, err := c.backup(t, "verify")
		if err != nil {
			return err
		}
		if h = decode[timelineFields](t, text); !strings.HasPrefix(h.Latest.Chain, cluster) ||
			h.Latest.Moment.Revision < want {
			return fmt.Errorf("got %s, want revision %d in a chain %s", text, want, cluster)
		}
		return nil
	})
	return h
}

func decode[T any](t *testing.T, text string) (value T) {
	t.Helper()
	must(t, json.Unmarshal([]byte(text), &value))
	return value
}

func TestAuto_OpensWholeHealsAndContinuesItsBackup(t *testing.T) {
	harness.Slow(t)
	forEachFixture(t, []string{bootstrappedKind, restoredKind}, func(t *testing.T, _, root, listing string) {
		c := newAuto(t, root, harness.TroupeCtlPath(t))
		stored, err := os.ReadFile(filepath.Join(root, listFile))
		must(t, err)
		listed, err := c.backup(t, "list")
		must(t, err)
		before := decode[timelineFields](t, string(stored))
		if !reflect.DeepEqual(decode[timelineFields](t, listed), before) ||
			!reflect.DeepEqual(decode[report](t, listed), decode[report](t, string(stored))) {
			t.Errorf("the list is %s, and was %s", listed, stored)
		}

		objects := c.objects(t)
		c.start(t, c.restoreArgs()...) // members that have data restore nothing
		for _, m := range c.Members {
			requireListing(t, listing, clusterContents(t, m))
		}
		wipeAndHeal(t, c.Cluster, c.Members[0])
		put(t, c.Members[0], "after the upgrade")
		c.Converge(t)
		if now := c.awaitLatest(t); now.Latest.Chain != before.Latest.Chain || len(now.Chains) != len(before.Chains) {
			t.Errorf("the archive is %+v, want the chains of %+v", now, before)
		}
		stop(t, c.Cluster)
		c.requireObjects(t, objects)
	})
}

func TestAuto_RestoresTheLatestRestorePointAfterLosingAllData(t *testing.T) {
	harness.Slow(t)
	forEachFixture(t, []string{bootstrappedKind, restoredKind}, func(t *testing.T, _, root, listing string) {
		c := newAuto(t, root, harness.TroupeCtlPath(t))
		c.loseAllAndRestore(t)
		want, err := os.ReadFile(listing)
		must(t, err)
		for _, m := range c.Members {
			if got := keysAndLeases(contents(t, m)); got != keysAndLeases(string(want)) {
				t.Errorf("%s differs from %s; it holds:\n%s", m, listing, got)
			}
		}
		put(t, c.Members[0], "after the restore")
		c.awaitLatest(t)
	})
}

func (c *continuous) loseAllAndRestore(t *testing.T) {
	stop(t, c.Cluster)
	for _, m := range c.Members {
		must(t, os.RemoveAll(m.Dir))
	}
	c.start(t, c.restoreArgs()...)
	awaitVoters(t, c.Cluster)
	c.AwaitSuccession(t)
}

// keysAndLeases is the part of a listing that --initial-restore keeps: it changes the IDs and raises the revision.
func keysAndLeases(listing string) string {
	return strings.Join(slices.DeleteFunc(strings.Split(listing, "\n"), func(line string) bool {
		return !strings.HasPrefix(line, `"`) && !strings.HasPrefix(line, "lease ")
	}), "\n")
}

// m1 has founded the cluster with the IDs that the others have only in member/founder-id. It needs them for a quorum.
func TestAuto_CompletesAnInterruptedBootstrap(t *testing.T) {
	harness.Slow(t)
	forEachFixture(t, []string{bootstrapKind}, func(t *testing.T, _, root, listing string) {
		c := newCluster(t, root)
		setArgs(c, c.Members, autoArgs()...)
		c.Start(t)
		for _, m := range c.Members {
			requireListing(t, listing, clusterContents(t, m))
		}
	})
}

// The removal precedes the voters' last snapshots, so only the key troupeVacancy tells them of it.
func TestPendingReplacement_IsFilledByTheStandby(t *testing.T) {
	harness.Slow(t)
	forEachFixture(t, []string{pendingReplacementKind}, func(t *testing.T, _, root, listing string) {
		c := newCluster(t, root)
		setArgs(c, c.Members[2:], "--learner-role=standby")
		c.Start(t)
		awaitVoters(t, c)
		for _, m := range c.Members {
			requireListing(t, listing, contents(t, m))
		}
	})
}
