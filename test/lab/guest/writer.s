# The boot sector of the soak's guests. It needs no system, so it boots in a moment and costs almost no processor time.
#
# It writes records 1, 2, 3 and so on, two each second, into a ring on its disk. A record is a sector filled with its number. It
# reads each one back before it overwrites it, and all of them when it boots. The BIOS has no write cache, so each write is flushed.
# On the serial port, each with a number:
#
#   B  it has booted, and this is the newest record      L  this record is lost
#   W  this record was acknowledged                      E  an I/O error
#
# It also prints a dot at each tick of the timer, even while a write waits, and obeys the power button.
	.code16
	.set SLOTS, 128
	.set FIRST, 2048		# the sector of the first slot; they are 64 sectors apart
	.set BUFFER, 0x8000
	.set READ, 0x4200
	.set WRITE, 0x4300
	.set SERIAL, 0x3f8
	.set PM_STATUS, 0x600		# ACPI
	.set PM_ENABLE, 0x602
	.set PM_CONTROL, 0x604
	.set BUTTON, 0x100

	.globl _start
_start:	cli
	cld
	xor %ax, %ax
	mov %ax, %ds
	mov %ax, %es
	mov %ax, %ss
	mov $0x7c00, %sp
	mov %dl, drive
	movl $tick, 4*0x1c
	mov $PM_ENABLE, %dx
	mov $BUTTON, %ax
	out %ax, %dx
	sti

	xor %ebp, %ebp			# the newest record
	mov $SLOTS, %ebx
1:	mov $READ, %ax
	call disk
	cmp BUFFER, %ebp
	cmovb BUFFER, %ebp
	dec %bx
	jnz 1b

	lea 1-SLOTS(%ebp), %ebx
1:	call check
	inc %ebx
	cmp %ebp, %ebx
	jle 1b
	mov %ebp, %ebx
	mov $'B', %al
	call say

next:	inc %ebp
	lea -SLOTS(%ebp), %ebx
	call check
	mov %ebp, %ebx
	mov %ebp, %eax
	mov $BUFFER, %di
	mov $128, %cx
	rep stosl
	mov $WRITE, %ax
	call disk
	mov $'W', %al
	call say
	.rept 9
	hlt
	.endr
	mov $PM_STATUS, %dx
	in %dx, %ax
	test $BUTTON, %ax
	jz next
	mov $PM_CONTROL, %dx
	mov $0x2000, %ax		# switch off
	out %ax, %dx
1:	hlt
	jmp 1b

# check reads record %ebx, if there is one of that number.
check:	test %ebx, %ebx
	jle done
	mov $READ, %ax
	call disk
	mov %ebx, %eax
	mov $BUFFER, %di
	mov $128, %cx
	repe scasl
	mov $'L', %al
	jne say
done:	ret

# disk does %ax with the slot of record %ebx.
disk:	pushal
	and $SLOTS-1, %ebx
	shl $6, %ebx
	add $FIRST, %ebx
	mov %ebx, sector
	movw $1, count
	mov $request, %si
	mov drive, %dl
	int $0x13
	popal
	jnc done
	mov $'E', %al

# say prints a line with the letter %al and the number %ebx.
say:	mov $SERIAL, %dx
	out %al, %dx
	mov $8, %cx
1:	rol $4, %ebx
	mov %bx, %si
	and $15, %si
	mov digits(%si), %al
	out %al, %dx
	loop 1b
	mov $'\n', %al
	out %al, %dx
	ret

tick:	pusha
	mov $SERIAL, %dx
	mov $'.', %al
	out %al, %dx
	popa
	iret

digits:	.ascii "0123456789abcdef"
drive:	.byte 0
request: .word 16
count:	.word 1
	.long BUFFER
sector:	.quad 0

	.org 510
	.word 0xaa55
