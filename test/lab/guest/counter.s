# The boot sector of a guest that stores a counter. It reads four bytes from its serial port, writes them to the start of its disk's
# second sector, and then answers with one byte. The BIOS has no write cache, so the write is complete by then.
	.code16
	.set BUFFER, 0x8000
	.set WRITE, 0x4300
	.set SERIAL, 0x3f8
	.set PIC, 0x20

	.globl _start
_start:	cli
	cld
	xor %ax, %ax
	mov %ax, %ds
	mov %ax, %es
	mov %ax, %ss
	mov $0x7c00, %sp
	mov %dl, drive
	movl $wake, 4*0x0c		# IRQ 4 ends a hlt when a byte has arrived
	mov $SERIAL+1, %dx
	mov $1, %al
	out %al, %dx
	in $PIC+1, %al
	and $~0x10, %al
	out %al, $PIC+1

next:	mov $BUFFER, %di
	mov $4, %cx
1:	cli
	mov $SERIAL+5, %dx
	in %dx, %al
	test $1, %al
	jnz 2f
	sti
	hlt
	jmp 1b
2:	mov $SERIAL, %dx
	insb
	loop 1b
	sti

	mov $WRITE, %ax
	movw $1, count
	mov $request, %si
	mov drive, %dl
	int $0x13
	setc %al			# 1 after an I/O error
	mov $SERIAL, %dx
	out %al, %dx
	jmp next

wake:	push %ax
	mov $0x20, %al
	out %al, $PIC
	pop %ax
	iret

drive:	.byte 0
request: .word 16
count:	.word 1
	.long BUFFER
	.quad 1

	.org 510
	.word 0xaa55
