package authactor

import (
	"crypto/subtle"
	"encoding/base64"

	"golang.org/x/crypto/bcrypt"
	"golang.org/x/crypto/blowfish" //nolint:staticcheck // deprecated as a cipher, but bcrypt is defined by it
)

// A bcrypt hash in the usual form is a prefix such as "$2a$10$", followed by the salt and the checksum in base64.
const (
	hashPrefixLength = 7
	saltLength       = 22
	// sumBytes is the size of a hash's checksum, which is the first bytes of the encrypted bcryptText.
	sumBytes = 23
	// bcrypt derives a key from the password and the salt, and encrypts bcryptText with it bcryptEncryptions times.
	bcryptText        = "OrpheanBeholderScryDoubt"
	bcryptEncryptions = 64
)

var bcryptBase64 = base64.NewEncoding("./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789").
	WithPadding(base64.NoPadding)

// passwordMatches reports whether password matches a bcrypt hash, with the same result as
// bcrypt.CompareHashAndPassword.
//
// That library function cannot pause, and occupies a processor for the whole computation. So passwordMatches runs the
// 2^cost rounds itself, which take about 60 µs each. After each round it calls afterRound with the number of finished
// rounds, so that the caller can pause. A hash that is not in the usual form is still passed to the library, and
// afterRound is then not called.
func passwordMatches(hash []byte, password string, afterRound func(rounds uint64)) bool {
	cost, salt, ok := parseUsualHash(hash)
	if !ok {
		return bcrypt.CompareHashAndPassword(hash, []byte(password)) == nil
	}
	key := append([]byte(password), 0) // bcrypt reads a C string with its terminator
	cipher, err := blowfish.NewSaltedCipher(key, salt)
	if err != nil {
		return false
	}
	for round := range uint64(1) << cost {
		blowfish.ExpandKey(key, cipher)
		blowfish.ExpandKey(salt, cipher)
		afterRound(round + 1)
	}
	text := []byte(bcryptText)
	for at := 0; at < len(text); at += blowfish.BlockSize {
		block := text[at : at+blowfish.BlockSize]
		for range bcryptEncryptions {
			cipher.Encrypt(block, block)
		}
	}
	sum := bcryptBase64.AppendEncode(nil, text[:sumBytes])
	return subtle.ConstantTimeCompare(sum, hash[hashPrefixLength+saltLength:]) == 1
}

// parseUsualHash returns the cost and the decoded salt of a hash in the form that etcd writes.
func parseUsualHash(hash []byte) (cost int, salt []byte, ok bool) {
	cost, err := bcrypt.Cost(hash)
	if err != nil || len(hash) != hashPrefixLength+saltAndSumLength || hash[2] == '$' {
		return 0, nil, false
	}
	salt, err = bcryptBase64.AppendDecode(nil, hash[hashPrefixLength:hashPrefixLength+saltLength])
	return cost, salt, err == nil && len(salt) == bcryptBase64.DecodedLen(saltLength)
}
