package jsonapi

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestDecode_RefusesOnlyGuardsThatCannotMeanWhatTheySay(t *testing.T) {
	const put = `"success":[{"request_put":{"key":"aw==","stray":[1,{}]}}]`
	for text, refusal := range map[string]string{
		`"compares":[{"key":"aw=="}]`:                               `unknown field "compares"`,
		`"Compare":[{"key":"aw=="}]`:                                `unknown field "Compare"`,
		`"compare":[{"result":"not_equal"}]`:                        `unknown result "not_equal"; use one of EQUAL, GREATER`,
		`"compare":[{"result":"3"}]`:                                `unknown result "3"`,
		`"compare":[{},{"target":"MOD_REVISION"}]`:                  `unknown target "MOD_REVISION"`,
		`"compare":[{"value":"aw=="}]`:                              "target VERSION, but an operand for the target VALUE",
		`"compare":[{"target":"MOD","create_revision":"7"}]`:        "target MOD, but an operand for the target CREATE",
		`"compare":[{"target":"VALUE","version":1}]`:                "for the target VERSION",
		`"failure":[{"requestTxn":{"if":[]}}]`:                      `unknown field "if"`,
		`"failure":[{"request_txn":{"compare":[{"lease":4}]}}]`:     "for the target LEASE",
		`"failure":[{"request_txn":{"compare":[{"target":"v"}]}}]`:  "unknown target",
		`"failure":null`:                                            "",
		`"failure":[{"request_txn":null,"request_range":{}}]`:       "",
		`"compare":[],"stray":{"compare":[{"result":"x"}]}`:         "",
		`"stray":1,"compare":null`:                                  "",
		`"compare":[{"target":"MOD","result":1,"mod_rev":"9"}]`:     `unknown field "mod_rev"`,
		`"compare":[{"target":"VALUE","results":3,"value":""}]`:     `unknown field "results"`,
		`"compare":[{"target":1,"result":0,"version":0,"stray":1}]`: "",
		`"compare":[{"target":"MOD","value":""}]`:                   "",
		`"compare":[{"target":"version","result":"equal"}]`:         "",
		`"compare":[{"target":2,"result":null,"modRevision":"7"}]`:  "",
		`"failure":[{"request_range":{"sort_order":"descending"}}]`: "",
	} {
		err, unreadable := decode([]byte("{"+text+","+put+"}"), new(pb.TxnRequest))
		if unreadable != nil {
			t.Errorf("%s: %v", text, unreadable)
		}
		if refusal == "" && err != nil || refusal != "" && (err == nil || !strings.Contains(err.Error(), refusal)) {
			t.Errorf("%s: got %v, want %q", text, err, refusal)
		}
	}
	if guardErr, err := decode([]byte(`{"compares":1}`), new(pb.PutRequest)); guardErr != nil || err != nil {
		t.Errorf("another call: %v, %v", guardErr, err)
	}
}
