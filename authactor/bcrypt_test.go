package authactor

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"golang.org/x/crypto/bcrypt"
)

// matchesLikeTheLibrary returns the verdict and the number of rounds that were reported.
func matchesLikeTheLibrary(t *testing.T, hash, password []byte) (matches bool, rounds uint64) {
	t.Helper()
	matches = passwordMatches(hash, string(password), func(n uint64) { rounds = n })
	if err := bcrypt.CompareHashAndPassword(hash, password); matches != (err == nil) {
		t.Fatalf("hash %q, password %q: got %t, the library %v", hash, password, matches, err)
	}
	return matches, rounds
}

func TestPasswordMatches_AgreesWithTheLibraryOnEveryLength(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	for length := range passwordBytesMax + 1 {
		password := make([]byte, length)
		_, _ = random.Read(password) // never fails
		cost := bcrypt.MinCost + length%2
		hash, err := bcrypt.GenerateFromPassword(password, cost)
		check(t, err, nil)
		if matches, rounds := matchesLikeTheLibrary(t, hash, password); !matches || rounds != 1<<cost {
			t.Errorf("%d bytes: matches %t after %d rounds", length, matches, rounds)
		}
		matchesLikeTheLibrary(t, hash, password[:length/2])
		matchesLikeTheLibrary(t, hash, append(password, 0))
		matchesLikeTheLibrary(t, hash, append(password, "longer"...))
	}
}

func TestPasswordMatches_AgreesWithTheLibraryOnAlteredHashes(t *testing.T) {
	password := []byte("pw")
	hash, err := bcrypt.GenerateFromPassword(password, bcrypt.MinCost)
	check(t, err, nil)
	for i := range hash {
		for _, c := range []byte("$b/\n=") {
			altered := bytes.Clone(hash)
			altered[i] = c
			matchesLikeTheLibrary(t, altered, password)
		}
		matchesLikeTheLibrary(t, hash[:i], password)
	}
	matchesLikeTheLibrary(t, slices.Concat(hash, []byte("x")), password)
	matchesLikeTheLibrary(t, slices.Concat([]byte("$2$"), hash[4:]), password)
	matchesLikeTheLibrary(t, slices.Concat([]byte("$2$"), hash[4:], []byte("x")), password)
}

// A decoy that took another path than real hashes would reveal which users exist.
func TestPasswordMatches_RunsAllRoundsForTheDecoy(t *testing.T) {
	matches, rounds := matchesLikeTheLibrary(t, decoyHash(bcrypt.MinCost), nil)
	if matches || rounds != 1<<bcrypt.MinCost {
		t.Errorf("matches %t after %d rounds", matches, rounds)
	}
}
