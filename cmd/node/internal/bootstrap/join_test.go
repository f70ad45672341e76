package bootstrap

import (
	"context"
	"testing"
	"time"

	"troupe/proto"
)

func TestJoin_ChoosesAmongViews(t *testing.T) {
	current, predecessor := with(added(4, urlC)), with(started(3, urlC))
	for name, x := range map[string]struct {
		a, b, later []proto.Member // later replaces both views after 10 s
		refusal     string
	}{
		"all agree":                      {a: current, b: current},
		"one peer is silent":             {b: current},
		"peers start late":               {later: current},
		"one peer lags":                  {a: with(), b: current},
		"added after the start":          {a: with(), b: with(), later: current},
		"one peer lists the predecessor": {a: predecessor, b: current},
		"only the lagging peer answers":  {a: predecessor, later: current},
		"removed and not yet added":      {a: predecessor, b: with(), later: current},
		"the predecessor never started":  {a: with(added(3, urlC)), b: current, later: current},
		"lost data, all list it":         {a: predecessor, b: predecessor, later: current, refusal: "member remove 3`"},
		"lost data, a silent peer":       {a: predecessor, refusal: "member 3 has already been bootstrapped"},
		"lost data, a lagging peer":      {a: with(added(3, urlC)), b: predecessor, refusal: "member remove 3`"},
		"nobody answers":                 {refusal: "cannot fetch cluster info from peer urls"},
		"never added":                    {a: with(), refusal: "count is unequal: c=" + urlC + " is not a member"},
		"added with another URL":         {a: with(added(4, "http://c.test:1")), refusal: "no match found"},
		"a name does not resolve":        {a: with(added(4, "http://d.test:2380")), refusal: "lookup d.test"},
		"the initial cluster is too short": {a: with(added(4, urlC), added(5, "http://d.test:1")),
			refusal: "member 5 at http://d.test:1 is missing from --initial-cluster"},
	} {
		run(t, name, func(t *testing.T, c *Config, n *network) {
			n.views[urlA], n.views[urlB] = x.a, x.b
			if x.later != nil {
				n.after(10*time.Second, func() { n.views[urlA], n.views[urlB] = x.later, x.later })
			}
			plan, err := Join(t.Context(), c)
			wantError(t, err, x.refusal)
			if err == nil && (plan.Member != 4 || plan.Cluster != 7 || !plan.Joining || len(plan.Members) != 3) {
				t.Errorf("got %+v", plan)
			}
			if err == nil && n.lookups > 0 {
				t.Errorf("%d lookups for URLs that are equal as text", n.lookups)
			}
		})
	}
}

func TestJoin_WaitsForSlowPeersAsLongAsEtcd(t *testing.T) {
	run(t, "9 s for an answer", func(t *testing.T, c *Config, n *network) {
		n.views[urlA], n.latency = with(added(4, urlC)), 9*time.Second
		_, err := Join(t.Context(), c)
		wantError(t, err, "")
	})
}

func TestJoin_ChecksTheClusterVersion(t *testing.T) {
	const incompatible = "incompatible with current running cluster"
	for _, x := range []struct {
		version   string
		downgrade bool
		refusal   string
	}{
		{"3.0.0", false, ""}, {"3.6.0", false, ""}, {"3.8.0", true, ""}, {"3.8.0", false, incompatible},
		{"3.10.0", true, incompatible}, {"4.0.0", false, incompatible}, {"not_decided", false, "no peer reports"},
	} {
		run(t, x.version, func(t *testing.T, c *Config, n *network) {
			n.views[urlA], n.version, n.downgrade = with(added(4, urlC)), x.version, x.downgrade
			_, err := Join(t.Context(), c)
			wantError(t, err, x.refusal)
		})
	}
}

func TestJoin(t *testing.T) {
	run(t, "matches a name with its address", func(t *testing.T, c *Config, n *network) {
		n.views[urlA], n.hosts["c.test"] = with(added(4, "http://127.0.0.3:2380")), "::ffff:127.0.0.3"
		if plan, err := Join(t.Context(), c); err != nil || plan.Member != 4 {
			t.Errorf("got %+v, %v", plan, err)
		}
	})
	run(t, "refuses too many learners", func(t *testing.T, c *Config, n *network) {
		n.views[urlA] = with(added(4, urlC))
		n.views[urlA][0].IsLearner, n.views[urlA][2].IsLearner = true, true
		_, err := Join(t.Context(), c)
		wantError(t, err, "too many learner members")
	})
	run(t, "refuses etcd 3.4", func(t *testing.T, c *Config, n *network) {
		n.views[urlA], n.server, n.version = with(added(4, urlC)), "3.4.23", "3.4.0"
		_, err := Join(t.Context(), c)
		wantError(t, err, "only with etcd 3.5 or later")
	})
	run(t, "needs a peer", func(t *testing.T, c *Config, _ *network) {
		c.Cluster = map[string][]string{"c": {urlC}}
		_, err := Join(t.Context(), c)
		wantError(t, err, "must also name the other members")
	})
}

func TestJoin_StopsWhenCancelled(t *testing.T) {
	run(t, "among silent peers", func(t *testing.T, c *Config, _ *network) {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, cancel)
		start := time.Now()
		_, err := Join(ctx, c)
		wantError(t, err, context.Canceled.Error())
		if waited := time.Since(start); waited != time.Millisecond {
			t.Errorf("the fake clock advanced by %v", waited)
		}
	})
}
