package operation

// Quiet returns a Reporter that shows nothing and confirms everything. Use it for the steps of a larger operation that has been
// confirmed and prints its own output.
func Quiet() Reporter { return discard{} }
