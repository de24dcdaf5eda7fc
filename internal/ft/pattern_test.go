package ft_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func TestAListOfGuestsHasNamesAndPatterns(t *testing.T) {
	list := ft.GuestPatterns{"runner-*", "vm[1]", "odd[", `a\b`}
	for name, want := range map[string]bool{"runner-7": true, "vm[1]": true, "odd[": true, `a\b`: true, "ab": false, "my-runner-7": false} {
		if got := list.Matches(name); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestTheCertificateOfAnArchiveKeepsItsPatterns(t *testing.T) {
	extension, err := wire.ArchiveExtension(ft.OpenedGuests{UUIDs: []string{"u-1"}, Patterns: ft.GuestPatterns{"*"}, Except: ft.GuestPatterns{"runner-*"}})
	if err != nil {
		t.Fatal(err)
	}
	_, opened, _ := wire.ArchiveIn(&x509.Certificate{Extensions: []pkix.Extension{extension}})
	for guest, want := range map[[2]string]bool{{"u-2", "web"}: true, {"u-2", "runner-2"}: false, {"u-2", ""}: false, {"u-1", "runner-1"}: true} {
		if got := opened.MayRead(guest[0], guest[1]); got != want {
			t.Errorf("%v: got %v, want %v", guest, got, want)
		}
	}
}
