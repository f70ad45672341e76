//go:build compat

package etcdctl

import "testing"

// as runs the step as a user whose password is "pw".
func (s step) as(user string) step {
	s.args = append([]string{"--user", user + ":pw", "--dial-timeout", harnessLimit.String()}, s.args...)
	return s
}

func TestEtcdctl_AuthCommandsPrintWhatTheyPrintOnEtcd(t *testing.T) {
	t.Parallel()
	compare(t, join(
		[]step{
			run("auth status"), run("auth enable"), run("user add root:pw"), run("user add root:pw"),
			run("user add app --interactive=false").input("pw\n"), run("user add cert --no-password"),
			run("role add r"), run("role add r"), run("role grant-permission r readwrite a/ --prefix"),
			run("role grant-permission r read x --from-key"), run("role grant-permission r write k").format("json"),
			run("role grant-permission r read b a"), run("user grant-role app r"), run("user grant-role app none"),
			run("get a/1").as("app"),
		},
		every("role get r"), every("user get app"),
		[]step{
			run("auth enable"), run("auth status").format("json"), run("get a/1"), run("get a/1").as("nobody"),
			run("get a/1").as("cert"), run("put a/1 one").as("app"), run("put b 1").as("app"),
			run("watch a/1 --rev=1").stopAt("one").as("app"), run("watch b").as("app"),
			run("endpoint health").as("app"), run("member list").as("app"), run("user get app --detail").as("app"),
			run("user list").as("app"), run("user list").as("root"), run("role list").as("root"),
			run("role get root").as("root"), run("user delete root").as("root"), run("role delete root").as("root"),
			run("role revoke-permission r a/ --prefix").as("root"), run("role revoke-permission r a/").as("root"),
			run("get a/1").as("app"), run("user passwd app --interactive=false").input("other\n").as("root"),
			run("get x").as("app"), run("--user app --password other get x"), run("user revoke-role app r").as("root"),
			run("user revoke-role app r").as("root"), run("role delete r").as("root"), run("user delete app").as("root"),
			run("auth disable"), run("auth disable").as("root"), run("auth status"), run("get a/1"),
		},
	), "--bcrypt-cost=4")
}
