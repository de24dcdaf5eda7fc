package main

import (
	"fmt"
	"regexp"
	"strings"
)

var (
	// clock matches a time of day, and the age of the leader's view. Dates and other durations stay, because they often show a setting.
	clock = regexp.MustCompile(`(T|\b)\d\d:\d\d:\d\d(?:\.\d+)?|("view_age_s": ?|VIEW )[\d.]+|("serial": ?)\d{12,}`)
	// id matches the random IDs and the digests: those of operations and plans, the results of rand.Text, random UUIDs, and hexadecimal
	// strings in JSON. The UUIDs of the scenarios' own guests have zeros in their second part.
	id = regexp.MustCompile(`\b(t-)[a-z2-7]{12}\b|\b(p-)[0-9a-f]{12}\b|[A-Z2-7]{26}\b|\b[0-9a-f]{8}-[0-9a-f]{4}(?:-[0-9a-f]{4}){2}-[0-9a-f]{12}\b|` +
		`(["/]|sha256:)[0-9a-f]{8,}(?:-\d+-[0-9a-f]{8})?(")`)
	// process matches the name of the machine that runs the test, and the recorder's process ID.
	process = regexp.MustCompile(`[\w.-]+, process \d+`)
	// query matches a query of the player with its result.
	query = regexp.MustCompile(`(?m)^\? .*\nexit .*\n(?:(?:out|err)\|.*\n)*`)
)

// normalize removes from a recording what may change without any change of behaviour: times, the values of IDs, and how often the
// player has polled.
func normalize(recording string) string {
	recording = clock.ReplaceAllString(recording, "$1$2$3<time>")
	recording = process.ReplaceAllString(recording, "<process>")
	return numberIDs(dropRepeats(recording))
}

// dropRepeats removes each query that has the same result as the last time.
func dropRepeats(recording string) string {
	latest := map[string]string{}
	return query.ReplaceAllStringFunc(recording, func(block string) string {
		command, result, _ := strings.Cut(block, "\n")
		if latest[command] == result {
			return ""
		}
		latest[command] = result
		return block
	})
}

// numberIDs replaces each ID with the number of its first appearance, so a reference to the wrong ID is still a difference.
func numberIDs(recording string) string {
	numbers := map[string]int{}
	return id.ReplaceAllStringFunc(recording, func(match string) string {
		if strings.Contains(match, "-0000-") {
			return match
		}
		parts := id.FindStringSubmatch(match)
		prefix, suffix := parts[1]+parts[2]+parts[3], parts[4]
		value := match[len(prefix) : len(match)-len(suffix)]
		if numbers[value] == 0 {
			numbers[value] = len(numbers) + 1
		}
		return fmt.Sprintf("%s<id %d>%s", prefix, numbers[value], suffix)
	})
}
