package ft

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"
)

// AllGuests is the pattern that matches every name.
const AllGuests = "*"

const (
	patternMax = 200
	// GuestPatternsMax limits the length of GuestPatterns, because computing the status compares each guest with each pattern.
	GuestPatternsMax = 64
)

// IsPattern reports whether an entry in a list of guests has a wildcard, and so can stand for several guests.
func IsPattern(entry string) bool { return strings.ContainsAny(entry, "*?[") }

// CheckPattern returns an error unless pattern is a valid pattern for guest names.
func CheckPattern(pattern string) error {
	if pattern == "" || len(pattern) > patternMax {
		return fmt.Errorf("a pattern must have 1 to %d characters", patternMax)
	}
	if strings.Contains(pattern, "/") || strings.ContainsFunc(pattern, unicode.IsControl) {
		return fmt.Errorf("the pattern %q has a slash or a control character, which cannot occur in a guest name", pattern)
	}
	if _, err := path.Match(pattern, ""); err != nil {
		return fmt.Errorf("the pattern %q is malformed: want a name with *, ? or [a-z]", pattern)
	}
	return nil
}

// MatchesPattern reports whether a pattern matches the name of a guest. A malformed pattern matches nothing.
func MatchesPattern(pattern, name string) bool {
	pattern = strings.ReplaceAll(pattern, "[!", "[^") // A shell accepts both forms, but path.Match accepts only the second.
	matches, _ := path.Match(pattern, name)           // The result is false after an error.
	return matches
}

// GuestPatterns is a list of guests. Each entry is the name of a guest, or a shell-style pattern with `*`, `?` and `[a-z]`.
type GuestPatterns []string

// Matches reports whether the list includes the guest with the given name. An entry always matches the name that equals it,
// because a name such as vm[1] may contain the characters of a pattern.
func (all GuestPatterns) Matches(name string) bool {
	return slices.ContainsFunc(all, func(entry string) bool { return entry == name || IsPattern(entry) && MatchesPattern(entry, name) })
}

// Check returns an error if the list is too long, or has a malformed pattern.
func (all GuestPatterns) Check() error {
	if len(all) > GuestPatternsMax {
		return fmt.Errorf("%d patterns are more than %d", len(all), GuestPatternsMax)
	}
	for _, pattern := range all {
		if err := CheckPattern(pattern); err != nil {
			return err
		}
	}
	return nil
}
