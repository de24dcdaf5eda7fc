package colo

// What the external tests need of this package.

const BootWithin = bootWithin
const CheckpointWithin = checkpointWithin
const LeaveWithin = leaveWithin

var Resume = resume
