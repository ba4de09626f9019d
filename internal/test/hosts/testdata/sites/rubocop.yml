# For site.rb and the file in examples/ruby.
AllCops: { TargetRubyVersion: 3.1, NewCops: enable, SuggestExtensions: false }
Layout/LineLength: { Max: 140 }
Metrics/AbcSize: { Max: 25 }
Metrics/ClassLength: { Max: 140 }
Metrics/MethodLength: { Max: 15 }
Metrics/ParameterLists: { CountKeywordArgs: false }
