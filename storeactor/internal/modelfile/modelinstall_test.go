package modelfile

import (
	"bytes"
	"errors"
	"testing"

	"troupe/storeactor/internal/dbfile"
)

func TestLoadModelFile(t *testing.T) {
	snapshot := []byte("alarm 01=\nkey 02=ff\nkey 03=0a\n")
	model, err := LoadModelFile(snapshot, ModelOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if got := model.last().image(); !bytes.Equal(got, snapshot) || model.Sizes().InUse != 5 {
		t.Errorf("loaded %q with sizes %+v", got, model.Sizes())
	}
	for _, damaged := range []string{"key 02=ff", "key 02\n", "key 0=ff\n", "key 02=zz\n", "other 02=ff\n"} {
		if _, err := LoadModelFile([]byte(damaged), ModelOptions{}); !errors.Is(err, dbfile.ErrDamaged) {
			t.Errorf("%q: got %v, want ErrFileDamaged", damaged, err)
		}
	}
}
