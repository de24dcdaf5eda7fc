package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// detour matches the advice to unprotect a guest as a step towards something else.
var detour = regexp.MustCompile(`(?i)\bunprotect\b[^.\n]*(\bprotect\b|\bfirst\b|to change)|\b(first|to change)\b[^.\n]*\bunprotect\b|\bunprotect\b.*\n\$ ftctl protect\b`)

// endsIt matches the places where the owner does mean to end the protection that a guest has.
var endsIt = regexp.MustCompile(strings.Join([]string{
	`go back`,                              // to a released version
	`fio`,                                  // a measurement without a replica
	`another kind of protection`,           // mirroring and COLO have nothing in common
	`contains the state of its protection`, // it is to be in a replicated pair instead
	`repeat ftctl unprotect`,               // the owner has begun that
	`was not removed, because it is protected`,                          // a restored copy is to be removed
	`need no|repeats a first copy|first start after|first release made`, // these are no advice
}, "|"))

func TestNobodyIsToldToUnprotectAGuestToKeepItProtected(t *testing.T) {
	for _, advice := range []string{"with ftctl unprotect and ftctl protect", "end that first with ftctl unprotect", "$ ftctl unprotect web\n$ ftctl protect web"} {
		if !detour.MatchString(advice) {
			t.Errorf("%q would not be found", advice)
		}
	}
	code := regexp.MustCompile(`(?m)^\s*//.*|"\s*\+\s*"|\w*Unprotect\w*[(:,]|\.[uU]nprotect|\bunprotect\(`)
	read := regexp.MustCompile(`\.(go|md|html|yml)$`)
	word := regexp.MustCompile(`nprotect\b`)
	check := func(path string, d fs.DirEntry, err error) error {
		if err != nil || !read.MatchString(path) || strings.HasSuffix(path, "_test.go") || d.Name() == "DESIGN.md" {
			return err
		}
		content, err := os.ReadFile(path)
		if !word.Match(content) {
			return err
		}
		text := "\n" + code.ReplaceAllString(string(content), "") + "\n"
		for _, at := range detour.FindAllStringIndex(text, -1) {
			if line := text[strings.LastIndex(text[:at[0]], "\n")+1 : at[1]+strings.Index(text[at[1]:], "\n")]; !endsIt.MatchString(line) {
				t.Errorf("%s: %s", path, strings.TrimSpace(line))
			}
		}
		return err
	}
	for _, root := range []string{"README.md", "docs", "cmd", "internal", "packaging"} {
		if err := filepath.WalkDir(filepath.Join("..", "..", root), check); err != nil {
			t.Error(err)
		}
	}
}
