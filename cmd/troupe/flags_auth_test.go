package main

import "testing"

func TestAuthFlags_EverySource(t *testing.T) {
	const token = "jwt,sign-method=HS256,priv-key=k"
	check := func(o *options, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		c := o.node
		if c.AuthToken != token || c.AuditLog != "a" || c.AuthTokenTTL != 7 || c.BcryptCost != 5 ||
			len(o.warnings) > 0 {
			t.Errorf("%+v, warnings %q", c, o.warnings)
		}
	}
	check(parse([]string{"--auth-token", token, "--audit-log=a", "--auth-token-ttl=7", "--bcrypt-cost=5"}, nil))
	check(parse(nil,
		[]string{"ETCD_AUTH_TOKEN=" + token, "TROUPE_AUDIT_LOG=a", "ETCD_AUTH_TOKEN_TTL=7", "ETCD_BCRYPT_COST=5"}))
	check(fromFile(t, "auth-token: "+token+"\naudit-log: a\nauth-token-ttl: 7\nbcrypt-cost: 5\n"+
		"enable-distributed-tracing: false", nil, nil))
}
