/** What each package version stores and sends. A row never changes once its version is released. */

export interface Release {
  readonly version: string;
  /** The highest feature level that a build with this version may support. */
  readonly featureLevel: number;
  readonly directoryFormat: number;
}

/** Oldest first. All builds up to commit 2a02a51 report 0.1.0, whatever their feature level. */
export const RELEASES: readonly Release[] = [
  { version: "0.1.0", featureLevel: 4, directoryFormat: 4 },
  { version: "0.2.0", featureLevel: 5, directoryFormat: 4 },
  { version: "0.3.0", featureLevel: 6, directoryFormat: 5 },
  { version: "0.4.0", featureLevel: 7, directoryFormat: 5 },
  { version: "0.5.0", featureLevel: 8, directoryFormat: 5 },
  { version: "0.5.1", featureLevel: 8, directoryFormat: 5 },
  { version: "0.6.0", featureLevel: 9, directoryFormat: 5 },
  { version: "0.7.0", featureLevel: 10, directoryFormat: 5 },
  { version: "0.7.1", featureLevel: 10, directoryFormat: 5 },
  { version: "0.7.2", featureLevel: 10, directoryFormat: 5 },
  { version: "0.7.3", featureLevel: 10, directoryFormat: 5 },
  { version: "0.8.0", featureLevel: 11, directoryFormat: 5 },
  { version: "0.9.0", featureLevel: 12, directoryFormat: 5 },
  { version: "0.10.0", featureLevel: 13, directoryFormat: 5 },
  { version: "0.10.1", featureLevel: 13, directoryFormat: 5 },
  { version: "0.11.0", featureLevel: 14, directoryFormat: 5 },
  { version: "0.12.0", featureLevel: 15, directoryFormat: 5 },
  { version: "0.13.0", featureLevel: 16, directoryFormat: 5 },
  { version: "0.14.0", featureLevel: 17, directoryFormat: 5 },
  { version: "0.15.0", featureLevel: 18, directoryFormat: 5 },
  { version: "0.16.0", featureLevel: 19, directoryFormat: 5 },
];
