/** The client of the Paxlock lock server. Start with {@link paxlock.Paxlock}. */
package paxlock;
