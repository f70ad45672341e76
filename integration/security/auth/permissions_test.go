//go:build slow

package auth

import (
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

func TestPermissions_CoverEveryPartOfARequest(t *testing.T) {
	t.Parallel()
	f := start(t)
	t.Run("nested transactions", f.nestedTransactions)
	t.Run("prev_kv", f.previousValues)
	t.Run("keys attached to a lease", f.attachedKeys)
	t.Run("ranges", f.ranges)
}

// nest wraps a transaction in the given branch of depth others.
func nest(txn, branch string, depth int) string {
	for range depth {
		txn = fmt.Sprintf(`{%q:[{"request_txn":%s}]}`, branch, txn)
	}
	return txn
}

// expectNested checks a transaction at each depth, in the branch that runs and in the one that does not.
func (c caller) expectNested(t *testing.T, want, txn string) {
	t.Helper()
	for depth := range 4 {
		c.expect(t, want, "KV/Txn", nest(txn, "success", depth))
		c.expect(t, want, "KV/Txn", nest(txn, "failure", depth))
	}
}

// GHSA-rfx7-8w68-q57q: nested transactions skipped the checks.
func (f *fixture) nestedTransactions(t *testing.T) {
	for _, txn := range []string{
		`{"success":[{"request_range":{"key":'%s'}}]}`,
		`{"success":[{"request_put":{"key":'%s'}}]}`,
		`{"failure":[{"request_delete_range":{"key":'%s'}}]}`,
		`{"compare":[{"key":'%s',"version":1}]}`,
		`{"compare":[{"key":'/a/',"range_end":'%s',"version":1}],"success":[{"request_put":{"key":'/a/k'}}]}`,
		`{"success":[{"request_put":{"key":'/a/first'}},{"request_range":{"key":'%s'}}]}`,
	} {
		f.writer.expectNested(t, ok, fmt.Sprintf(txn, "/a/k"))
		before := f.revision(t)
		f.writer.expectNested(t, denied, fmt.Sprintf(txn, "/b/k"))
		if after := f.revision(t); after != before {
			t.Errorf("denied %s moved the revision from %d to %d", txn, before, after)
		}
	}
}

func (f *fixture) revision(t *testing.T) int64 {
	t.Helper()
	return f.root.do(t, "KV/Range", `{"key":'/a/k'}`).(*pb.RangeResponse).Header.Revision
}

// GHSA-x35m-3gp4-4fh5: prev_kv and leases were not checked inside a transaction.
func (f *fixture) previousValues(t *testing.T) {
	user := f.newUser(t, "write-only", prefix("WRITE", "/a"))
	for request, want := range map[string]string{`{"key":'/a/x'}`: ok, `{"key":'/a/x',"prev_kv":true}`: denied} {
		user.expect(t, want, "KV/Put", request)
		user.expect(t, want, "KV/DeleteRange", request)
		user.expectNested(t, want, `{"success":[{"request_put":`+request+`}]}`)
		user.expectNested(t, want, `{"success":[{"request_delete_range":`+request+`}]}`)
	}
}

// CVE-2023-32082: LeaseTimeToLive revealed key names.
func (f *fixture) attachedKeys(t *testing.T) {
	grantLeaseWithKey(t, f)
	check := func(want string) {
		f.writer.expect(t, want, "KV/Put", `{"key":'/a/x',"lease":1}`)
		f.writer.expectNested(t, want, `{"success":[{"request_put":{"key":'/a/x',"lease":1}}]}`)
		f.writer.expect(t, want, "Lease/LeaseTimeToLive", `{"ID":1,"keys":true}`)
		f.writer.expect(t, want, "Lease/LeaseLeases", `{}`)
		f.writer.expect(t, want, "Lease/LeaseKeepAlive", `{"ID":1}`)
		f.writer.expect(t, want, "Lease/LeaseRevoke", `{"ID":1}`)
	}
	renewals := f.writer.open(t, "Lease/LeaseKeepAlive", `{"ID":1}`)
	renewals.expect(t, ok)
	f.root.do(t, "KV/Put", `{"key":'/b/leased',"lease":1}`)
	renewals.send(t, `{"ID":1}`)
	renewals.expect(t, denied)
	check(denied)
	f.root.do(t, "KV/DeleteRange", `{"key":'/b/leased'}`)
	check(ok)
}

// GHSA-xg4h-6gfc-h4m8: permission on one key allowed a watch on all keys from it on.
func (f *fixture) ranges(t *testing.T) {
	user := f.newUser(t, "ranges", `{"permType":"READWRITE","key":'k'}`,
		`{"permType":"READWRITE","key":'m',"range_end":'n'}`, `{"permType":"READWRITE","key":'n',"range_end":'o'}`,
		`{"permType":"READWRITE","key":'x',"range_end":'\0'}`)
	for _, c := range []struct{ key, end, want string }{
		{"k", "", ok}, {"k", `k\0`, ok}, {"k", `\0`, denied}, {"k", "l", denied}, {`k\0`, "", denied},
		{"m", "o", ok}, {"m", `o\0`, denied}, {"o", "", denied}, {"m", `\0`, denied}, {"k", "n", denied},
		{"y", `\0`, ok}, {`\0`, `\0`, denied},
	} {
		request := fmt.Sprintf(`{"key":'%s',"range_end":'%s'}`, c.key, c.end)
		for _, name := range []string{"KV/Range", "KV/RangeStream", "KV/DeleteRange"} {
			user.expect(t, c.want, name, request)
		}
		if c.want != ok {
			c.want = cancelled(c.want)
		}
		user.expect(t, c.want, "Watch/Watch", `{"create_request":`+request+`}`)
	}
}

func TestAlarms_NeitherBypassNorPrecedePermissions(t *testing.T) {
	t.Parallel()
	const noSpace = "ResourceExhausted: etcdserver: mvcc: database space exceeded"
	f := start(t, "--quota-backend-bytes=500000")
	f.root.do(t, "Lease/LeaseGrant", `{"ID":1,"TTL":3600}`)
	f.root.do(t, "KV/Put", `{"key":'/b/k',"lease":1}`)
	alarms := func() int { return len(f.root.do(t, "Maintenance/Alarm", `{}`).(*pb.AlarmResponse).Alarms) }
	overQuota := `{"key":'/a/k',"value":"` + strings.Repeat("AAAA", 200_000) + `"}`
	t.Run("a denied write raises no alarm", func(t *testing.T) {
		harness.TroupeOnly(t, "etcd checks the quota first")
		for who, want := range map[caller]string{f.anonymous: noUser, f.invalid: invalidToken, f.reader: denied} {
			who.expect(t, want, "KV/Put", overQuota)
			who.expect(t, want, "KV/Txn", `{"success":[{"request_put":`+overQuota+`}]}`)
			if got := who.post(t, "/v3/kv/put", overQuota); !refusal.MatchString(got) {
				t.Errorf("JSON put as %s: %s", who.name, got)
			}
		}
		if alarms() != 0 {
			t.Error("an alarm was raised")
		}
	})
	// In etcd 3.5 an alarm removes the permission checks from the apply path.
	check := func(want int) {
		f.writer.expect(t, denied, "KV/DeleteRange", `{"key":'/b/k'}`)
		f.writer.expect(t, denied, "KV/Txn", `{"success":[{"request_delete_range":{"key":'/b/k'}}]}`)
		f.writer.expect(t, denied, "Lease/LeaseRevoke", `{"ID":1}`)
		f.writer.expect(t, denied, "Auth/UserGrantRole", `{"user":"writer","role":"root"}`)
		f.writer.expect(t, denied, "Auth/AuthDisable", `{}`)
		f.writer.expect(t, denied, "Maintenance/Alarm", `{"action":"DEACTIVATE","memberID":1,"alarm":"CORRUPT"}`)
		f.loginAll(t) // or nobody could clear the alarm
		if got := alarms(); got != want {
			t.Errorf("got %d alarms, want %d", got, want)
		}
	}
	f.writer.expect(t, noSpace, "KV/Put", overQuota)
	f.writer.expect(t, noSpace, "KV/Put", `{"key":'/a/k'}`)
	f.writer.expect(t, ok, "KV/DeleteRange", `{"key":'/a/k'}`)
	check(1)
	harness.TroupeOnly(t, "etcd reports corruption before it checks permissions")
	f.root.do(t, "Maintenance/Alarm", `{"action":"ACTIVATE","memberID":1,"alarm":"CORRUPT"}`)
	check(2)
}

func TestRestart_KeepsPermissions(t *testing.T) {
	t.Parallel()
	f := start(t)
	// After a kill the changes come from the WAL, after a clean stop from the database.
	for i, stop := range []func(){func() { f.Kill(t) }, func() { f.Terminate(t) }} {
		name := fmt.Sprint("user", i)
		user := f.newUser(t, name, prefix("READWRITE", "/a"), prefix("READWRITE", "/b"))
		user.do(t, "KV/Put", `{"key":'/b/k'}`)
		f.root.do(t, "Auth/RoleRevokePermission", `{"role":"`+name+`","key":'/b/',"range_end":'/b0'}`)
		user.expect(t, denied, "KV/Put", `{"key":'/b/k'}`)
		state := func() string {
			hash := f.root.do(t, "Maintenance/HashKV", `{}`).(*pb.HashKVResponse)
			return fmt.Sprintf("auth revision %d, hash %d at %d", f.authRevision(t), hash.Hash, hash.HashRevision)
		}
		before := state()
		stop()
		f.Start(t)
		f.connect(t)
		f.anonymous.expect(t, noUser, "KV/Range", `{"key":'/a/k',"serializable":true}`)
		f.loginAll(t)
		if after := state(); after != before {
			t.Errorf("restart %d: got %s, want %s", i, after, before)
		}
		user = f.login(t, name)
		user.expect(t, ok, "KV/Put", `{"key":'/a/k'}`)
		user.expect(t, denied, "KV/Range", `{"key":'/b/k'}`)
	}
}

func TestLease_ExpiresWithAuthEnabled(t *testing.T) {
	t.Parallel()
	start(t).checkExpiry(t)
}

// checkExpiry lets a lease expire that holds a key which only root may write.
func (f *fixture) checkExpiry(t *testing.T) {
	t.Helper()
	harness.Eventually(t, waitTimeout, "a key is attached before its lease expires", func() error {
		id := f.root.do(t, "Lease/LeaseGrant", `{"TTL":1}`).(*pb.LeaseGrantResponse).ID
		if _, got := f.root.call(t, "KV/Put", fmt.Sprintf(`{"key":'/expiring/k',"lease":"%d"}`, id)); got != ok {
			return fmt.Errorf("put: %s", got)
		}
		return nil
	})
	f.awaitKeys(t, "/expiring", 0)
}
