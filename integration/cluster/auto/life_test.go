//go:build slow

package auto

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

func TestAClusterFormsHealsAndGrowsOverTLS(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Args: []string{auto, promoteEarly}, CA: testpki.NewCA("ca")})
	m1, m2, m3 := c.Members[0], c.Members[1], c.Members[2]
	m1.Launch(t)
	m2.Launch(t)
	for _, m := range []*clustertest.Member{m1, m2} {
		awaitPage(t, m, "/readyz", "503 ", "waiting for m3 (no answer from "+m3.PeerURL)
		awaitPage(t, m, "/livez", "200 ok")
		awaitPage(t, m, "/metrics", `troupe_member_state{state="searching"} 1`)
		awaitLog(t, m, "waiting for m3")
	}
	m2.Terminate(t)
	if _, err := os.Stat(m2.Dir); !os.IsNotExist(err) {
		t.Errorf("a member that has only waited has left its data directory: %v", err)
	}
	c.Start(t)
	put(t, m1, "key")

	old := m1.ID
	wipe(t, m1)
	m1.Launch(t)
	awaitVoters(t, "key", c.Members...)
	if m1.ID == old {
		t.Error("the wiped member has its old ID")
	}
	if removed, added := admissions(t, "remove-predecessor", m2, m3), admissions(t, "add-learner", m2, m3); removed != 1 ||
		added != 1 {
		t.Errorf("counted %v removals and %v additions", removed, added)
	}

	for _, m := range extend(t, c, 2) {
		m.Launch(t)
	}
	awaitVoters(t, "key", c.Members...)
	for _, m := range c.Members {
		m.Kill(t)
		if _, err := os.Stat(filepath.Join(m.Dir, "member", "founder-id")); !os.IsNotExist(err) {
			t.Errorf("%s keeps its founder's ID: %v", m, err)
		}
	}
	c.Start(t)
	awaitVoters(t, "key", c.Members...)
}

func TestAClusterFormsAndHealsOnASlowNetwork(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Args: []string{auto, promoteEarly}, Delay: 200 * time.Millisecond})
	put(t, c.Members[0], "key")
	leader := c.Leader(t)
	wipe(t, leader)
	leader.Launch(t)
	awaitVoters(t, "key", c.Members...)
}

func TestAClusterThatWasBootstrappedByHandHeals(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{})
	put(t, c.Members[0], "key")
	lost := c.Members[0]
	wipe(t, lost)
	lost.SetArgs(auto, promoteEarly)
	lost.Launch(t)
	awaitPage(t, lost, "/readyz", "m2 (it runs without --initial-cluster-state=auto)")
	for _, m := range c.Others(lost) {
		m.Terminate(t)
		m.SetArgs(auto)
		m.Launch(t)
	}
	awaitVoters(t, "key", c.Members...)
}

func TestNothingHappensWithoutAQuorum(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Args: []string{auto, promoteEarly}})
	m1, m2, m3 := c.Members[0], c.Members[1], c.Members[2]
	put(t, m3, "key")
	c.Converge(t)
	m1.Kill(t)
	m2.Kill(t)
	for _, m := range c.Others(m3) {
		must(t, os.RemoveAll(m.Dir))
		m.Launch(t)
	}
	awaitPage(t, m1, "/readyz", "of which m3 has data", "needs a quorum")
	m3.Kill(t)
	awaitPage(t, m1, "/readyz", "waiting for m3")

	m3.SetArgs("--force-new-cluster")
	m3.Launch(t)
	awaitVoters(t, "key", c.Members...)
}

func TestASecondProcessAndAStrangerAreRefused(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Args: []string{auto}})
	put(t, c.Members[0], "key")
	for _, living := range c.Members[:2] { // at least one of them follows
		elsewhere := c.NewMember(t, harness.Troupe)
		elsewhere.Name = living.Name
		elsewhere.SetArgs("--initial-cluster", strings.Replace(c.InitialCluster(), living.PeerURL, elsewhere.PeerURL, 1))
		copied := c.NewMember(t, harness.Troupe)
		copied.Name, copied.PeerURL = living.Name, living.PeerURL
		copied.SetArgs("--initial-cluster", c.InitialCluster())
		for _, second := range []*clustertest.Member{elsewhere, copied} {
			if second.Launch(t); second.ExitCode(t) != 1 || !second.Log().Contains("is running at "+living.PeerURL) {
				t.Errorf("a second %s is not refused:\n%s", living.Name, second.Log().Ending())
			}
		}
	}
	stranger := c.NewMember(t, harness.Troupe)
	stranger.SetArgs("--initial-cluster-token=other", "--initial-cluster",
		c.InitialCluster()+","+stranger.Name+"="+stranger.PeerURL)
	stranger.Launch(t)
	awaitPage(t, stranger, "/readyz", "another --initial-cluster-token")
	awaitVoters(t, "key", c.Members...)
	if admissions(t, "refuse", c.Members...) < 3 {
		t.Error("the refusals are not counted")
	}
}

func TestASoleMemberGrowsOnceItListsTheOthers(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe),
		Args: []string{auto, promoteEarly}})
	first := c.Members[0]
	put(t, first, "key")
	for _, m := range extend(t, c, 2) {
		m.Launch(t)
		awaitPage(t, m, "/readyz", "restart one of them with a list of all members")
	}
	first.Terminate(t)
	first.SetArgs("--initial-cluster", c.InitialCluster())
	first.Launch(t)
	awaitVoters(t, "key", c.Members...)
}

func TestFlagsThatCannotWorkAreRefused(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe), Args: []string{auto}})
	m := c.Members[0]
	for flag, want := range map[string]string{
		"--max-learners=0":                        "needs --max-learners",
		"--initial-cluster=m1=http://127.0.0.1:1": "must be the same text",
		"--name=other":                            "couldn't find local name",
	} {
		m.SetArgs(flag)
		if m.Launch(t); m.ExitCode(t) == 0 || !m.Log().Contains(want) {
			t.Errorf("%s: want %q:\n%s", flag, want, m.Log().Ending())
		}
	}
}

func TestAVolumeThatReturnsToAnotherClusterSaysSo(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Args: []string{auto}})
	late := c.Members[0]
	late.Terminate(t)
	must(t, os.Rename(late.Dir, late.Dir+".old"))
	for _, m := range c.Others(late) {
		wipe(t, m)
	}
	c.Start(t)
	wipe(t, late)
	must(t, os.Rename(late.Dir+".old", late.Dir))
	late.Launch(t)
	awaitPage(t, late, "/readyz", "503 ", "hold different clusters", "troupectl doctor")
}
