package store

import (
	"slices"
	"time"
)

// minGapsToExpire caps how much one gap between restore points adds to their age: at most 1/minGapsToExpire of the retention
// time, or Rule.Every if that is longer. Otherwise a single outage or clock jump could expire all recent restore points at
// once.
const minGapsToExpire = 4

// Retention decides which restore points expire. Rule and Rules implement it.
type Retention interface {
	// Expired returns the numbers of the restore points that are not kept, oldest first.
	Expired(points []Point) []int
}

// Rules returns the retention rule for a guest's name.
type Rules func(name string) Rule

// Expired implements Retention. A restore point expires only if both the rule for the guest's name at that time and the rule
// for its latest name let it expire. A compromised host therefore cannot expire restore points by renaming a guest.
func (rules Rules) Expired(points []Point) (numbers []int) {
	byRule := map[Rule][]int{}
	hasExpired := func(p Point, name string) bool {
		rule := rules(name)
		if _, known := byRule[rule]; !known {
			byRule[rule] = rule.Expired(points)
		}
		return slices.Contains(byRule[rule], p.Number)
	}
	for _, p := range points {
		if hasExpired(p, p.Guest) && hasExpired(p, points[len(points)-1].Guest) {
			numbers = append(numbers, p.Number)
		}
	}
	return numbers
}

// Rule is a retention policy. It counts back from the newest restore point in the order of their numbers, and never reads the
// clock. Nothing expires while no new restore points arrive, so neither an outage nor a wrong clock can erase the history.
type Rule struct {
	Every time.Duration // the scheduled interval between restore points
	All   time.Duration // all restore points up to this age are kept
	// Days keeps the first restore point of the latest day, and of that many earlier days, in UTC. Weeks, Months and Years do
	// the same for their periods. Only periods that contain a restore point count, and 0 keeps none.
	Days, Weeks, Months, Years int
	// Suspended disables expiry, so that every restore point is kept.
	Suspended bool
}

// Expired implements Retention.
func (r Rule) Expired(points []Point) (numbers []int) {
	if r.Suspended {
		return nil
	}
	points = withKnownTimes(points)
	kept := map[int]bool{}
	r.keepRequested(kept, points)
	keepFirsts(kept, points, r.Days, func(t time.Time) period { return period{t.Year(), t.YearDay()} })
	keepFirsts(kept, points, r.Weeks, func(t time.Time) period { year, week := t.ISOWeek(); return period{year, week} })
	keepFirsts(kept, points, r.Months, func(t time.Time) period { return period{t.Year(), int(t.Month())} })
	keepFirsts(kept, points, r.Years, func(t time.Time) period { return period{year: t.Year()} })
	for _, p := range points[:r.firstRecentIndex(points)] {
		if !kept[p.Number] {
			numbers = append(numbers, p.Number)
		}
	}
	return numbers
}

// firstRecentIndex returns the index from which all restore points are kept. It includes the first one that has reached the age
// r.All, because only that one can undo everything that happened within that time.
func (r Rule) firstRecentIndex(points []Point) int {
	i := max(len(points)-1, 0)
	longestStep := max(r.Every, r.All/minGapsToExpire)
	for age := time.Duration(0); i > 0 && age < r.All; i-- {
		age += min(points[i].Taken.Sub(points[i-1].Taken).Abs(), longestStep)
	}
	return i
}

// period is a day, a week, a month or a year.
type period struct{ year, part int }

// keepFirsts adds to kept the first restore point of the latest period and of earlierPeriods periods before it. Keeping the
// first rather than the last means that no later restore point can displace it.
//
// A period keeps an additional restore point if a wrong clock has entered the period twice. An intact restore point that
// directly follows a damaged one is kept as well. So is the first scheduled instant of an application, because the first restore
// point may be separate.
func keepFirsts(kept map[int]bool, points []Point, earlierPeriods int, periodOf func(time.Time) period) {
	seen := map[period]bool{}
	firstInstants := map[period]int{}
	for i, p := range slices.Backward(points) {
		current := periodOf(p.Taken.UTC())
		seen[current] = true
		if earlierPeriods == 0 || len(seen) > earlierPeriods+1 {
			break
		}
		if p.WholeApplication && p.Damaged == "" {
			firstInstants[current] = p.Number
		}
		isFirst := i == 0 || periodOf(points[i-1].Taken.UTC()) != current
		followsDamage := !isFirst && points[i-1].Damaged != "" && p.Damaged == ""
		if isFirst || followsDamage {
			kept[p.Number] = true
		}
	}
	for _, number := range firstInstants {
		kept[number] = true
	}
}
