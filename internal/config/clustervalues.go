package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"ftagent/internal/base/text"
)

// This file validates the keys and values that operators give to "ftctl config". It uses the same parsers as ftagent.toml.

// neededWithoutLeader lists the shared settings that stay in the files, because hosts need them when there is no leader.
var neededWithoutLeader = []string{"failover.tolerate_silence", "failover.fence_after", "failover.promote_after"}

// clusterValueMax limits the length of a cluster value in bytes, because every host receives all values with each report.
const clusterValueMax = 8 << 10

// isClusterKey reports whether a known setting can be set for the whole cluster.
func isClusterKey(name string) bool {
	return isShared(name) && !slices.Contains(neededWithoutLeader, name)
}

// IsFileKey reports whether a name is that of a setting that can be set only in ftagent.toml.
func IsFileKey(name string) bool {
	_, known := defaults().key(name)
	return known && !isClusterKey(name)
}

// ClusterKeys returns the names of the settings that can be set for the whole cluster, in the order of the packaged file.
func ClusterKeys() (names []string) {
	for _, k := range defaults().keys() {
		if isClusterKey(k.name) {
			names = append(names, k.name)
		}
	}
	return names
}

// CheckClusterKey returns an error that explains why a setting cannot be set for the whole cluster, or nil if it can.
func CheckClusterKey(name string) error {
	_, known := defaults().key(name)
	switch {
	case !known:
		return fmt.Errorf("%q is not a setting%s", text.Shorten(name, text.SuggestionMax), suggest(name, ClusterKeys()))
	case slices.Contains(neededWithoutLeader, name):
		return fmt.Errorf("%s is not a cluster setting, because hosts need it without a leader; set it in ftagent.toml on every host", name)
	case !isClusterKey(name):
		return fmt.Errorf("%s is not a cluster setting; set it in the ftagent.toml of each host", name)
	}
	return nil
}

// ClusterValue validates what an operator has typed as the value of a cluster setting, and returns the value in TOML notation.
// The input is in TOML notation too, except that a string needs no quotes, and that a list of names may be separated by commas.
func ClusterValue(name, typed string) (string, error) {
	if err := CheckClusterKey(name); err != nil {
		return "", err
	}
	if len(typed) > clusterValueMax {
		return "", fmt.Errorf("%s: the value is too long (%d bytes); the limit is %d", name, len(typed), clusterValueMax)
	}
	scratch := defaults()
	k, _ := scratch.key(name)
	v, err := k.readTyped(strings.TrimSpace(typed))
	if err == nil {
		err = k.value.set(v)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %s", name, text.Unchained(text.Shorten(err.Error(), mistakeMax)))
	}
	value := scratch.shown(name)
	if _, err := decodeValue(value); err != nil {
		return "", fmt.Errorf("%s: the value contains an empty name or a control character", name)
	}
	if err := checkGuestList(scratch.Protect.Ignore); err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return value, nil
}

// readTyped converts an operator's input to the value that the TOML decoder would return for the same setting in a file.
func (k key) readTyped(typed string) (any, error) {
	v, err := decodeValue(typed)
	if strings.HasPrefix(typed, "[") {
		if err != nil {
			return nil, errors.New(`the list is not valid TOML; use a value like '["a", "b"]'`)
		}
		return v, nil
	}
	if unquoted, isString := v.(string); isString {
		typed = unquoted
	}
	switch shape := k.value.shape; {
	case (shape == listOfNames || shape == listOfWindows) && typed == "":
		return []any{}, nil
	case shape == listOfWindows:
		return []any{typed}, nil
	case shape == listOfNames, shape == valueOrList && strings.Contains(typed, ","):
		var names []any
		for name := range strings.SplitSeq(typed, ",") {
			names = append(names, strings.TrimSpace(name))
		}
		return names, nil
	case err != nil:
		return typed, nil //nolint:nilerr // Anything that is not TOML is a string without quotes.
	}
	return v, nil
}

// decodeValue decodes a single value in TOML notation.
func decodeValue(value string) (any, error) {
	var doc map[string]any
	if _, err := toml.Decode("value = "+value, &doc); err != nil {
		return nil, err
	}
	if len(doc) != 1 {
		return nil, errors.New("it is more than one value")
	}
	return doc["value"], nil
}

// DecodeClusterValue converts a stored cluster value from TOML notation to a string, a number, a boolean or a list. Anything that
// is not TOML is returned unchanged.
func DecodeClusterValue(value string) any {
	if v, err := decodeValue(value); err == nil {
		return v
	}
	return value
}

// plainValue returns a value in TOML notation as "ftctl config" shows it, which is without quotes if it is a string.
func plainValue(value string) string {
	v, _ := decodeValue(value) // The empty value of a limit that is not set is returned unchanged.
	if unquoted, isString := v.(string); isString {
		return unquoted
	}
	return value
}

// key returns the setting with a dotted name, connected to its field in c.
func (c *Config) key(name string) (_ key, known bool) {
	all := c.keys()
	i := slices.IndexFunc(all, func(k key) bool { return k.name == name })
	if i < 0 {
		return key{}, false
	}
	return all[i], true
}

// shown returns the value of a known setting in TOML notation.
func (c *Config) shown(name string) string {
	k, _ := c.key(name)
	return k.value.show()
}
