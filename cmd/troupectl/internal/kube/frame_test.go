package kube

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
)

// The code of k8s.io/apiserver v0.38.0 has written these frames.
func TestDecode_FramesOfKubernetes(t *testing.T) {
	for _, c := range []struct{ frame, kind, want string }{
		{
			"006b387301613921368501b4c6bd0980400c0560111bd3086f8f3b48676fed1086873f288910717ea7b0fbce311b19a47d15fd14be1e" +
				"dbbcdc705cd2ed910f482b5a69452b7fd3170000ffff",
			"ConfigMap", "apiVersion: v1\nkind: ConfigMap\ndata:\n  host: " + strings.Repeat("db-1.", 20) + "\n",
		},
		{"006b387300bd9eff057b2261223a317d", "compressed", `{"a":1}`},
	} {
		value, _ := hex.DecodeString(c.frame)
		got, err := Decode(value)
		if err != nil || string(got) != c.want || Describe(value) != c.kind {
			t.Errorf("%s: got %s, %q, %v", c.kind, Describe(value), got, err)
		}
		for i := len(framePrefix); i < len(value); i++ {
			flipped := bytes.Clone(value)
			flipped[i] ^= 1
			for _, damaged := range [][]byte{flipped, value[:i]} {
				got, err := Decode(damaged)
				if !errors.Is(err, ErrDamaged) || !bytes.Equal(got, damaged) || Describe(damaged) != "damaged" {
					t.Errorf("%x: got %q, %v", damaged, got, err)
				}
			}
		}
	}
}

func frame(algorithm byte, body []byte) []byte {
	head := append([]byte(framePrefix), algorithm)
	sum := crc32.Checksum(slices.Concat(head, body), crc32.MakeTable(crc32.Castagnoli))
	return append(binary.LittleEndian.AppendUint32(head, sum), body...)
}

func deflated(t *testing.T, declared, actual int) []byte {
	body := bytes.NewBuffer(binary.AppendUvarint(nil, uint64(declared)))
	w, _ := flate.NewWriter(body, flate.BestSpeed) // the level is valid
	_, err := w.Write(make([]byte, actual))
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return frame(algorithmDeflate, body.Bytes())
}

func TestDecode_RefusesFramesWithARightChecksum(t *testing.T) {
	for name, c := range map[string]struct {
		value []byte
		err   error
	}{
		"too large":        {deflated(t, inflatedBytesMax+1, inflatedBytesMax+1), ErrTooLarge},
		"longer than said": {deflated(t, 10, 2*inflatedBytesMax), ErrDamaged},
		"shorter":          {deflated(t, 10, 9), ErrDamaged},
		"no length":        {frame(algorithmDeflate, nil), ErrDamaged},
		"a later one":      {frame(2, []byte("x")), ErrUnknownCompression},
		"a damaged object": {frame(algorithmNone, []byte(objectPrefix+"bad")), ErrDamaged},
	} {
		if got, err := Decode(c.value); !errors.Is(err, c.err) || !bytes.Equal(got, c.value) {
			t.Errorf("%s: %d bytes, %v", name, len(got), err)
		}
	}
	if got, err := Decode(deflated(t, inflatedBytesMax, inflatedBytesMax)); len(got) != inflatedBytesMax {
		t.Errorf("at the bound: %d bytes, %v", len(got), err)
	}
}
