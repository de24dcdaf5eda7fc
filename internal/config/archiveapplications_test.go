package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestApplications(t *testing.T) {
	const shop = "[[application]]\nname = 'shop'\nguests = ['db', 'web-*']\n"
	a, err := ParseArchive("archive.toml", []byte(shop+"[[application]]\nname = 'rest'\nguests = ['*']\n"))
	if got := []string{a.ApplicationOf("db"), a.ApplicationOf("web-1"), a.ApplicationOf("dc")}; err != nil || fmt.Sprint(got) != "[shop shop rest]" {
		t.Errorf("got %q, %v", got, err)
	}
	if !IsArchive([]byte(shop)) {
		t.Error("a file with only an application is not an archive's")
	}
	for file, want := range map[string]string{
		"[application]\nname = 'shop'":                             "with the line [[application]]",
		"[[applications]]\nname = 'shop'":                          `unknown key "applications"`,
		"[[application]]\nname = 'shop'":                           "it needs two lines",
		"[[application]]\nname = 'shop'\nguests = 'db'":            "want a list of strings",
		shop + "every = '5m'":                                      `unknown key "every"`,
		shop + shop:                                                "also named shop",
		shop + "[[application]]\nname = 'web'\nguests = ['web-1']": "already belongs to the application shop",
	} {
		if _, err := ParseArchive("archive.toml", []byte(file)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", file, err, want)
		}
	}
}

func TestFreezeDaily(t *testing.T) {
	for file, want := range map[string]Freeze{"": FreezeAuto, "freeze_daily = 'auto'": FreezeAuto, "freeze_daily = true": FreezeAlways, "freeze_daily = false": FreezeNever} {
		if a, err := ParseArchive("archive.toml", []byte(file)); err != nil || a.For("db").FreezeDaily != want {
			t.Errorf("%q: got %v, %v, want %v", file, a.FreezeDaily, err, want)
		}
	}
	if _, err := ParseArchive("archive.toml", []byte("freeze_daily = ['auto']")); err == nil {
		t.Error("a list is accepted")
	}
}
