package mirror

import (
	"encoding/json"
	"testing"
)

// A reader ignores a field that was renamed, so only writing the checkpoint again shows its loss.
func TestCheckpoint_KeepsEveryFieldOfARelease(t *testing.T) {
	const stored = `{"format":1,"nonce":3510686573,"prefix":"YXBwLw==","cluster":"808970117044983444","seen":3,` +
		`"put":{"key":"YXBwL2tlcHQ=","revision":3,"hash":"Qc9nlLpCALg5xTUxVV8POZjfTLsBpNXLC5Tjyl4jlH0=","seen_at":3},` +
		`"log":{"revision":2,"index":5},"copied":{"through":3},"others":[[4,4]],"previous":5,` +
		`"direction":{"id":1832259526,"supersedes":[7]},` +
		`"proof":{"cluster":"16238563416746253755","revisions":[[1,3],[5,5]],"discarded":2}}`
	var c checkpoint
	if err := json.Unmarshal([]byte(stored), &c); err != nil {
		t.Fatal(err)
	}
	if written, err := json.Marshal(c); string(written) != stored {
		t.Errorf("got %s (error: %v), want %s", written, err, stored)
	}
}
