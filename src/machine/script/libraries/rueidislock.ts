/** rueidislock, for Go. A lock has several numbered keys, and its holder needs a majority. */
import type { Library } from "./library.ts";

export const rueidislock: Library = {
  name: "rueidislock",
  scripts: [
    {
      purpose: "acquire",
      shas: [
        "fa3d1aaa7e4145457755016a3d5daf72fa7a11bf",
        "3875d208d9e377969d2022550302cc83ad17b584",
        "4384ed08baff4dd7071b6c78c516a2fded4ee3e7",
        "c10e8119872659b926e8e28002d9b7fccbf15617",
      ],
    },
    { purpose: "renew", shas: ["852ba6ec6104340ced36643283c856d4698569e4"] },
  ],
  lockKeys: [{ template: "rueidislock:<part>:<name>" }],
  endings: ["delete"],
};
