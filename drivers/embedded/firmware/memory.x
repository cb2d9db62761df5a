/* A part of the memory of the MPS2 board. The stack grows down from the end of RAM. */
MEMORY
{
  FLASH : ORIGIN = 0x00000000, LENGTH = 2048K
  RAM : ORIGIN = 0x20000000, LENGTH = 512K
}
