// Package opensslenc encrypts small files in the format of "openssl enc -aes-256-ctr -pbkdf2 -pass file:FILE", so that they can be
// decrypted without ftagent.
//
// The passphrase is the content of FILE, of which openssl uses the first line. It must be random, because the key derivation uses
// too few iterations to protect a weak passphrase.
//
// The format has no checksum. The salt is therefore an HMAC of the content instead of a random number, which lets Decrypt detect a
// wrong passphrase or a changed file. Equal contents give equal files.
package opensslenc

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"errors"
	"slices"
)

// A file consists of magic, the salt and the encrypted content. The other values are openssl's defaults.
const (
	magic      = "Salted__"
	saltBytes  = 8
	keyBytes   = 32
	iterations = 10_000
)

// ErrMismatch means that a file was not encrypted with the given passphrase, or has changed since.
var ErrMismatch = errors.New("the passphrase does not match the file")

// IsEncrypted reports whether a file begins like the output of Encrypt.
func IsEncrypted(file []byte) bool {
	return len(file) >= len(magic)+saltBytes && bytes.HasPrefix(file, []byte(magic))
}

// Encrypt returns the encrypted file for some content.
func Encrypt(content, passphrase []byte) ([]byte, error) {
	salt := saltFor(content, passphrase)
	encrypted, err := applyKeystream(content, passphrase, salt)
	return slices.Concat([]byte(magic), salt, encrypted), err
}

// Decrypt returns the content of a file that Encrypt has produced, or ErrMismatch.
func Decrypt(file, passphrase []byte) ([]byte, error) {
	if !IsEncrypted(file) {
		return nil, ErrMismatch
	}
	salt, encrypted := file[len(magic):][:saltBytes], file[len(magic)+saltBytes:]
	content, err := applyKeystream(encrypted, passphrase, salt)
	if err != nil {
		return nil, err
	}
	if !hmac.Equal(salt, saltFor(content, passphrase)) {
		return nil, ErrMismatch
	}
	return content, nil
}

// Fingerprint returns a value that identifies a passphrase without revealing it.
func Fingerprint(passphrase []byte) []byte { return saltFor(nil, passphrase) }

func saltFor(content, passphrase []byte) []byte {
	mac := hmac.New(sha256.New, firstLine(passphrase))
	mac.Write([]byte(magic)) // The prefix keeps the HMAC's input apart from the inputs of the key derivation, which has the same key.
	mac.Write(content)
	return mac.Sum(nil)[:saltBytes]
}

// applyKeystream encrypts or decrypts data, which is the same operation in CTR mode.
func applyKeystream(data, passphrase, salt []byte) ([]byte, error) {
	derived, err := pbkdf2.Key(sha256.New, string(firstLine(passphrase)), salt, iterations, keyBytes+aes.BlockSize)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(derived[:keyBytes])
	if err != nil {
		return nil, err
	}
	result := make([]byte, len(data))
	cipher.NewCTR(block, derived[keyBytes:]).XORKeyStream(result, data)
	return result, nil
}

func firstLine(passphrase []byte) []byte {
	line, _, _ := bytes.Cut(passphrase, []byte("\n"))
	return line
}
