// Slows the clock of the worker's modules, so that a stall of the machine causes no timeout. Import this module first.
const SLOWDOWN = 10;
const { uptime } = process;

process.uptime = () => uptime() / SLOWDOWN;
