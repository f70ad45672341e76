package clusterview

import (
	"encoding/json"
	"testing"
)

func TestView_ShowsTheBackupOfAPeer(t *testing.T) {
	for _, c := range []struct{ backup, line, json string }{
		{`null`, "", `null`},
		{`{"ageNanos":5000000000}`, "Continuous backup: no complete base is known yet, after 5s",
			`{"revision":null,"age_seconds":null,"writer":null,"stale":false,"failing":[]}`},
		{`{"restorable":true,"revision":7,"ageNanos":2000000000,"writer":true,"checkAgeNanos":600000000000}`,
			"Continuous backup: reached revision 7, 2s ago (written by b); last found complete 10m0s ago",
			`{"revision":7,"age_seconds":2,"writer":"b","stale":false,"failing":[],"check_age_seconds":600}`},
		{`{"restorable":true,"revision":7,"ageNanos":90000000000,"failing":true}`,
			"Continuous backup is stale and failing on b: reached revision 7, 1m30s ago; " +
				"last found complete at an unknown time",
			`{"revision":7,"age_seconds":90,"writer":null,"stale":true,"failing":["b"]}`},
	} {
		peer := serving("c", map[string]string{"/troupe/status": `{"id":2,"archive":` + c.backup + `}`})
		v := NewSampler(t.Context(), source(peer, 1, fakeURL)).View()
		got, err := json.Marshal(v.Backup)
		if err != nil || string(got) != c.json || v.Backup != nil && v.Backup.Line != c.line || !v.Healthy {
			t.Errorf("%s: got %s, %+v, problems %q, %v", c.backup, got, v.Backup, v.Problems, err)
		}
	}
}
