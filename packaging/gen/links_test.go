package main

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	relativeLink = regexp.MustCompile(`\]\(([^):#]+)[#)]`)
	sectionLink  = regexp.MustCompile(`\]\(([^):#]+\.md)?#([^)]+)\)`)
	headingLine  = regexp.MustCompile(`(?m)^#+ (.*)$`)
	punctuation  = regexp.MustCompile(`[^\w -]`)
	namedTest    = regexp.MustCompile("`(Test[A-Z]\\w+)`")
	definedTest  = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
)

// sources returns the content of the tree's files whose names end in suffix, by path.
func sources(t *testing.T, suffix string) map[string]string {
	t.Helper()
	root, err := sourceRoot()
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	err = filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, suffix) {
			return err
		}
		text, err := os.ReadFile(path)
		all[path] = string(text)
		return err
	})
	if err != nil || len(all) == 0 {
		t.Fatalf("%d files *%s: %v", len(all), suffix, err)
	}
	return all
}

// The files and tests that the documents name exist.
func TestDocumentsNameWhatExists(t *testing.T) {
	tests := map[string]bool{}
	for _, code := range sources(t, "_test.go") {
		for _, m := range definedTest.FindAllStringSubmatch(code, -1) {
			tests[m[1]] = true
		}
	}
	for path, page := range sources(t, ".md") {
		for _, m := range relativeLink.FindAllStringSubmatch(page, -1) {
			if _, err := os.Stat(filepath.Join(filepath.Dir(path), m[1])); err != nil {
				t.Errorf("%s: there is no file %s", path, m[1])
			}
		}
		for _, m := range namedTest.FindAllStringSubmatch(page, -1) {
			if !tests[m[1]] {
				t.Errorf("%s: there is no test %s", path, m[1])
			}
		}
	}
}

// anchorsOf returns what a link may have after the # to reach a heading of the page, as GitHub spells it.
func anchorsOf(page string) (anchors []string) {
	for _, m := range headingLine.FindAllStringSubmatch(page, -1) {
		anchors = append(anchors, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return anchors
}

func TestLinksReachTheirSections(t *testing.T) {
	anchors, pages := map[string][]string{}, sources(t, ".md")
	for path, page := range pages {
		anchors[path] = anchorsOf(page)
	}
	for path, page := range pages {
		for _, m := range sectionLink.FindAllStringSubmatch(page, -1) {
			target := filepath.Join(filepath.Dir(path), cmp.Or(m[1], filepath.Base(path)))
			if !slices.Contains(anchors[target], m[2]) {
				t.Errorf("%s: there is no section %s#%s", path, m[1], m[2])
			}
		}
	}
}

func TestTheIndexListsEveryPage(t *testing.T) {
	index, err := os.ReadFile("../../docs/README.md")
	if err != nil {
		t.Fatal(err)
	}
	pages, err := filepath.Glob("../../docs/[a-z]*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("%d pages: %v", len(pages), err)
	}
	for _, page := range pages {
		if name := filepath.Base(page); !strings.Contains(string(index), "]("+name+")") {
			t.Errorf("docs/README.md does not list %s", name)
		}
	}
}
