// Package acceptance tests that the acceptance test types the commands that the documents tell people to type.
package acceptance

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// typed matches a command in the documents, with the host on which it is typed.
var typed = regexp.MustCompile(`(?m)^ *(host-[a-f])\$ (.+)$`)

func TestCommandsOfTheDocsAreTyped(t *testing.T) {
	var story []byte
	for _, name := range []string{"story", "smallsite", "firsthour", "lastrelease"} {
		part, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		story = append(story, part...)
	}
	files, err := filepath.Glob("../../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	count := 0
	for _, file := range files {
		docs, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range typed.FindAllStringSubmatch(string(docs), -1) {
			count++
			if !isTyped(string(story), c[2]) {
				t.Errorf("%s: %s: test/acceptance/story does not type %q", filepath.Base(file), c[1], c[2])
			}
		}
	}
	if count < 40 {
		t.Errorf("only %d commands found", count)
	}
}

// isTyped reports whether the story has a command: in single or double quotes, or as the text shown for a command that
// stands in for it. In double quotes, the name and address of a host may be variables of a loop.
func isTyped(story, command string) bool {
	inTurn := strings.NewReplacer(`"`, `\"`, "$", `\$`).Replace(command)
	each := strings.NewReplacer("host-b", "$host", "10.88.0.12", `$(address_of "$host")`).Replace(inTurn)
	for _, w := range []string{" '" + command + "'", `'host-a$ ` + command + `'`, ` "` + inTurn + `"`, `\$ ` + inTurn + `"`, ` "` + each + `"`, `\$ ` + each + `"`} {
		if strings.Contains(story, w) {
			return true
		}
	}
	return false
}
